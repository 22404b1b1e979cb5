"""The objects of a copy, and how they differ from its source. `planning` makes it, and `loading` stores it. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import NamedTuple

from minik8s.api.documents import Document
from minik8s.tools.cluster_copy.sources.contents import SourceContents, SourceKind

OWN_OBJECT = "the copy has its own"
"""The reason for leaving out an object that every cluster creates for itself. Users need not be told of these."""


class CopyNote(NamedTuple):
    """A remark on one object. Objects with the same cause have the same reason, so that they can be counted."""

    kind: str
    namespace: str
    name: str
    reason: str

    @property
    def qualified_name(self) -> str:
        """The name, after the namespace if the object has one."""
        return f"{self.namespace}/{self.name}" if self.namespace else self.name


def note_on(document: Document, reason: str) -> CopyNote:
    """Return a remark on an object."""
    metadata = document["metadata"]
    return CopyNote(document["kind"], metadata.get("namespace") or "", metadata["name"], reason)


@dataclass(frozen=True, repr=False)
class CopyPlan:
    """What a copy consists of."""

    objects: list[Document]  # as the API server stores them, but without addresses
    source: SourceContents  # without its objects
    invented: list[CopyNote]
    changed: list[CopyNote]
    left_out: list[CopyNote]
    already_broken: list[CopyNote]
    node_autoscaler: str  # the name of the program that adds nodes to the source; "" if there is no sign of one
    operator_pods: Mapping[tuple[str, str], str]  # namespace and name of a pod → the custom kind that controls it
    missing_kinds: tuple[SourceKind, ...]  # kinds that decide verdicts, of which the source does not tell
    invalid: tuple[CopyNote, ...] = ()  # those of `left_out` that the source has, but that cannot be stored
    unenforced: tuple[CopyNote, ...] = ()  # objects by which the source may refuse a request that the copy admits

    def of_kind(self, kind: str) -> list[Document]:
        """Return the objects of a built-in kind."""
        return [
            document for document in self.objects if document["kind"] == kind and _is_built_in(document["apiVersion"])
        ]


def _is_built_in(api_version: str) -> bool:
    group = api_version.rpartition("/")[0]
    return "." not in group or group.endswith(".k8s.io")
