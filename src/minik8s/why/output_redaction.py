"""Withholds what the programs of a pod have printed if it can contain a value of one of the pod's Secrets. Pure.

`diagnosis_runner` also hides the values of Secrets in the whole answer. That finds neither short values, nor those that
the user may not read.
"""

import base64
import re
from collections.abc import Iterator
from typing import Any

from minik8s.api.documents import Document
from minik8s.why.cluster_objects import ClusterObjects

OUTPUT_EVENTS = ("Unhealthy", "ProbeWarning", "FailedPostStartHook", "FailedPreStopHook")
"""The reasons of events whose message can contain the output of a program."""

_WITHHELD = "(not shown: it can contain a value of a Secret)"
_OF_KUBELET = re.compile(r"\w+ probe failed: (HTTP probe failed with statuscode: \d+|dial tcp \S+ [\w/: ]+)")


def without_secrets(text: str, pod: Document, objects: ClusterObjects) -> str:
    """Returns the output of one of a pod's programs, or a note in its place."""
    if not text or _OF_KUBELET.fullmatch(text):
        return text
    namespace = pod["metadata"]["namespace"]
    for name in _secret_names(pod["spec"]):
        secret = objects.get("secrets", name, namespace)
        if secret is None and not objects.is_missing("secrets", name, namespace):
            return _WITHHELD
        for encoded in ((secret or {}).get("data") or {}).values():
            lines = base64.b64decode(encoded or "").decode(errors="replace").splitlines()
            if any(line.strip() in text for line in lines if line.strip()):
                return _WITHHELD
    return text


def _secret_names(value: Any) -> Iterator[str]:
    """Yields the names of the Secrets in the variables and volumes of a pod's spec, also of optional ones."""
    if isinstance(value, list):
        for item in value:
            yield from _secret_names(item)
    elif isinstance(value, dict):
        for key, item in value.items():
            if key in ("secret", "secretRef", "secretKeyRef") and isinstance(item, dict):
                yield from filter(None, [item.get("secretName") or item.get("name")])
            else:
                yield from _secret_names(item)
