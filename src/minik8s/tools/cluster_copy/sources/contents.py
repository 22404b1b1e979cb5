"""What was read from a live cluster or a dump: its objects, and what is known to be missing. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import NamedTuple

from minik8s.api.documents import Document


class SourceKind(NamedTuple):
    """A kind with its API group, in any version. It equals the tuple `("apps", "Deployment")`."""

    group: str  # "" is the core group
    name: str

    def __str__(self) -> str:
        return f"{self.name}.{self.group}" if self.group else self.name


class SkippedInput(NamedTuple):
    """A file, a part of a file, or an object that could not be read."""

    place: str
    reason: str  # never quotes the content of a file


@dataclass(frozen=True)
class SourceContents:
    """The objects of a cluster, as a dump or its API server has them."""

    # Each object is there once, and has apiVersion, kind and metadata.name. There are no managedFields and no Secrets.
    objects: list[Document]
    format: str  # such as `must-gather` or `live`
    description: str  # continues a sentence: `the must-gather dump.tar.xz`, `the cluster of the context prod`
    kubernetes_version: str = ""  # such as `v1.23.5`; empty if the source does not tell
    taken_at: datetime | None = None  # for a dump, the latest time that its objects record
    skipped: tuple[SkippedInput, ...] = ()
    unreadable_kinds: Mapping[SourceKind, str] = field(default_factory=dict)  # each with the reason
    # The source has all objects of these kinds, for the namespaces whose pods it has. Other kinds may lack objects.
    complete_kinds: frozenset[SourceKind] = frozenset()
    notes: tuple[str, ...] = ()  # sentences for the reader about what else the source lacks


def kind_of(document: Document) -> SourceKind:
    """Return the group and kind of an object."""
    return SourceKind(document["apiVersion"].rpartition("/")[0], document["kind"])
