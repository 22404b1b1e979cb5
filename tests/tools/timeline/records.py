"""Records of a run for tests."""

import json
from typing import Any

from minik8s.cluster.clients.request_log import LoggedRequest
from minik8s.cluster.clients.revisions import ObjectVersion
from minik8s.tools.timeline.build import TimelineSources

NOW_MS = 1_767_312_000_000.0 + 60_000  # 2026-01-02T00:01:00Z


def at(second: int) -> str:
    """The time in a second of the minute before NOW_MS."""
    return f"2026-01-02T00:00:{second:02}Z"


def version(
    revision: int, key: str, document: dict[str, Any] | None = None, *, uid: str = "u1", is_new: bool = False
) -> ObjectVersion:
    """A version of an object, `pods/default/web`, or its deletion."""
    if document is None:
        return ObjectVersion(key, revision, b"")
    resource, *namespace, name = key.split("/")
    kinds = {"pods": "Pod", "leases": "Lease", "secrets": "Secret", "configmaps": "ConfigMap"}
    metadata = {"name": name, "uid": uid, "resourceVersion": "f00"} | document.pop("metadata", {})
    metadata |= {"namespace": namespace[0]} if namespace else {}
    document = {"kind": kinds[resource], "apiVersion": "v1", "metadata": metadata} | document
    return ObjectVersion(key, revision, json.dumps(document).encode(), is_new=is_new)


def request(second: int, verb: str, *revisions: int, name: str = "web", code: int = 200) -> LoggedRequest:
    """A request to a ConfigMap in the audit log."""
    return LoggedRequest(
        verb,
        "configmaps",
        "default",
        name,
        "jane",
        "kubectl/v1",
        code=code,
        at=at(second),
        ended_at=at(second),
        path=f"/api/v1/namespaces/default/configmaps/{name}",
        revisions=revisions,
    )


def records(*versions: ObjectVersion, requests: tuple[LoggedRequest, ...] = ()) -> TimelineSources:
    """The records of a cluster."""
    return TimelineSources(cluster="c", versions=versions, requests=requests, now_ms=NOW_MS)
