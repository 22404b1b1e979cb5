"""Follows the writes to an object and to what it owns or feeds, for `minik8s history --tree`. Pure.

An object belongs to the tree if one of its versions names a member as an owner, or as the target of an endpoint.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import NamedTuple

import msgspec

from minik8s.api.documents import Document, all_items
from minik8s.cluster.clients.revisions import ObjectVersion
from minik8s.tools.timeline.build import TimelineSources, build_timeline
from minik8s.tools.timeline.causes import with_causes
from minik8s.tools.timeline.object_history import decode_version, resource_of
from minik8s.tools.timeline.object_versions import VersionWithPredecessor, versions_in


class TreeRoot(NamedTuple):
    """The name of the objects at the top of a tree."""

    group: str
    resource: str
    namespace: str
    name: str


class TreeWrite(NamedTuple):
    """A write to a member of a tree."""

    version: VersionWithPredecessor
    depth: int  # 0 for the root
    cause_revision: int  # 0 if no cause is known


class ObjectTree:
    """The keys of the store that belong to a root, as far as versions were added."""

    def __init__(self, root: TreeRoot) -> None:
        self._root = root
        self._depths_by_uid: dict[str, int] = {}
        self._keys: set[str] = set()
        self._versions: list[ObjectVersion] = []

    def add(self, versions: Iterable[ObjectVersion]) -> bool:
        """Add the next versions of all objects. Returns whether one of them is a write to a member."""
        new = [version for version in versions if not version.key.startswith(("events/", "leases/"))]
        self._versions += new
        documents = []
        for version in new:
            with suppress(ValueError):  # a key that is no object, or an encrypted one
                documents.append((version.key, decode_version(version)))

        # After a compaction, the first known version of an owner can be later than those of its objects.
        count = -1
        while count < len(self._depths_by_uid):
            count = len(self._depths_by_uid)
            for key, document in documents:
                if document and (depth := self._depth_of(key, document)) is not None:
                    self._depths_by_uid.setdefault(document["metadata"].get("uid", ""), depth)
                    self._keys.add(key)
        return any(version.key in self._keys for version in new)

    def _depth_of(self, key: str, document: Document) -> int | None:
        metadata = document["metadata"]
        namespace = metadata.get("namespace", "")
        if (namespace, metadata["name"]) == (self._root.namespace, self._root.name):
            group = document["apiVersion"].rpartition("/")[0]
            if (group, resource_of(key, namespace, metadata["name"])) == (self._root.group, self._root.resource):
                return 0
        depths = (self._depths_by_uid[uid] for uid in _named_uids(document) if uid in self._depths_by_uid)
        return min((depth + 1 for depth in depths), default=None)

    def writes(self, records: TimelineSources) -> Iterator[TreeWrite]:
        """Yield all writes to members in the order of the store. `records` has the requests, but needs no versions."""
        versions = [version for version in self._versions if version.key in self._keys]
        timeline = with_causes(
            build_timeline(msgspec.structs.replace(records, versions=versions), lambda secret: secret)
        )
        causes = {(cause.object, cause.revision): cause.cause_revision for cause in timeline.causes}
        for version in versions_in(timeline):
            if (depth := self._depths_by_uid.get(version.identity.uid)) is not None:
                yield TreeWrite(version, depth, causes.get((version.change.object, version.change.revision)) or 0)


def _named_uids(document: Document) -> list[str]:
    references = list(document["metadata"].get("ownerReferences") or ())
    endpoints: list[Document] = []
    if (document["apiVersion"], document["kind"]) == ("discovery.k8s.io/v1", "EndpointSlice"):
        endpoints = document.get("endpoints") or []
    elif (document["apiVersion"], document["kind"]) == ("v1", "Endpoints"):
        subsets = document.get("subsets") or []
        endpoints = [*all_items(subsets, "addresses"), *all_items(subsets, "notReadyAddresses")]
    references += [endpoint.get("targetRef") or {} for endpoint in endpoints]
    return [reference["uid"] for reference in references if reference.get("uid")]
