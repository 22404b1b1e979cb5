"""The default imagePullPolicy, which depends on the tag of the image."""

import re
from functools import lru_cache

from minik8s.api.documents import Document

_DOMAIN = (
    r"(?:[a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?(?:\.[a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?)*|\[[a-fA-F0-9:]+\])"
)
_PART = r"[a-z0-9]+(?:(?:\.|__?|-+)[a-z0-9]+)*"
_DIGEST = r"sha256:[a-f0-9]{64}|sha384:[a-f0-9]{96}|sha512:[a-f0-9]{128}"
_REFERENCE = re.compile(
    rf"(?![a-f0-9]{{64}}$)(?:{_DOMAIN}(?::[0-9]+)?/)?{_PART}(?:/{_PART})*"
    rf"(?::(?P<tag>\w[\w.-]{{0,127}}))?(?P<digest>@(?:{_DIGEST}))?",
    re.ASCII,
)


def default_pull_policy(owner: Document, image: str, field: str = "imagePullPolicy") -> None:
    """Sets the pull policy, as kube-apiserver: Always for an image without a tag or with `latest`."""
    if not owner.get(field):
        owner[field] = _pull_policy_for_image(image)


@lru_cache(maxsize=1024)
def _pull_policy_for_image(image: str) -> str:
    reference = _REFERENCE.fullmatch(image)
    if reference is None:
        return "IfNotPresent"  # An invalid reference: the kubelet will report it.
    tag = reference["tag"] or ("" if reference["digest"] else "latest")  # A digest always identifies the same image.
    return "Always" if tag == "latest" else "IfNotPresent"
