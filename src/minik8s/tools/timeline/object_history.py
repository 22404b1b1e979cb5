"""Follows the versions of objects in the store, and describes each change by its difference to the one before. Pure.

Heartbeats are left out: versions of a Lease that only renew it.
"""

from collections.abc import Callable
from typing import NamedTuple

import msgspec

from minik8s.api.documents import Document
from minik8s.cluster.clients.revisions import ObjectVersion
from minik8s.tools.timeline.document import ObjectIdentity, TimelineObjectChange
from minik8s.tools.timeline.merge_patch import NullNotPatchable, create_patch

_PLURALS = {"minions": "nodes", "specs": "services", "controllers": "replicationcontrollers", "ingress": "ingresses"}
"""The last segment of a key prefix → the resource, where they differ: Nodes are stored as "minions/node-0"."""


class _ExistingObject(NamedTuple):
    """The latest version of an object that has not been deleted."""

    id: int
    document: Document


class ObjectHistory:
    """The objects of a cluster, as they are after the versions that were added."""

    def __init__(self, hide: Callable[[Document], Document]) -> None:
        """`hide` returns the part of a Secret that the history may contain."""
        self.identities: list[ObjectIdentity] = []
        self._hide = hide
        self._existing: dict[str, _ExistingObject] = {}  # by the key in the store

    def add_version(
        self, version: ObjectVersion, document: Document | None, at_ms: float
    ) -> TimelineObjectChange | None:
        """Add the next version, with its decoded JSON. Returns the change, or None if the timeline omits it."""
        previous = self._existing.get(version.key)
        if document is None:
            if previous is None:
                return None
            del self._existing[version.key]
            return TimelineObjectChange(at_ms=at_ms, revision=version.revision, object=previous.id, type="delete")

        document = displayed_fields(document, self._hide)
        uid = document["metadata"].get("uid", "")
        if previous is None or self.identities[previous.id].uid != uid:  # With another uid, it is another object.
            object_id = self._add_identity(version.key, document)
            self._existing[version.key] = _ExistingObject(object_id, document)
            change_type = "create" if version.is_new else "update"
            return TimelineObjectChange(
                at_ms=at_ms, revision=version.revision, object=object_id, type=change_type, value=document
            )

        self._existing[version.key] = _ExistingObject(previous.id, document)
        return None if is_heartbeat(previous.document, document) else _update(previous, document, version, at_ms)

    def _add_identity(self, key: str, document: Document) -> int:
        """Register an object that was unknown, and return its id."""
        metadata = document["metadata"]
        identity = ObjectIdentity(
            id=len(self.identities),
            kind=document["kind"],
            api_version=document["apiVersion"],
            resource=resource_of(key, metadata.get("namespace", ""), metadata["name"]),
            namespace=metadata.get("namespace", ""),
            name=metadata["name"],
            uid=metadata.get("uid", ""),
        )
        self.identities.append(identity)
        return identity.id


def _update(
    previous: _ExistingObject, document: Document, version: ObjectVersion, at_ms: float
) -> TimelineObjectChange:
    """Return the change of a known object: as a merge patch, or as the whole object if no patch can express it."""
    change = TimelineObjectChange(at_ms=at_ms, revision=version.revision, object=previous.id, type="update")
    try:
        return msgspec.structs.replace(change, patch=create_patch(previous.document, document))
    except NullNotPatchable:
        return msgspec.structs.replace(change, value=document)


def displayed_fields(document: Document, hide: Callable[[Document], Document]) -> Document:
    """Return the part of an object that a timeline contains. A Secret is also passed through `hide`."""
    omitted = ("managedFields", "resourceVersion")  # The revision of the change is its resourceVersion.
    metadata = {name: value for name, value in document["metadata"].items() if name not in omitted}
    document = document | {"metadata": metadata}
    return hide(document) if document["kind"] == "Secret" else document


def decode_version(version: ObjectVersion) -> Document | None:
    """Return the JSON of a version, or None for a deletion.

    Raises ValueError if it is not a readable object: the store also has keys of other kinds, and encrypted objects.
    """
    if not version.value:
        return None
    document = msgspec.json.decode(version.value)
    if not isinstance(document, dict) or not isinstance(document.get("metadata"), dict) or "kind" not in document:
        raise ValueError(f"{version.key} is no object")
    if "name" not in document["metadata"] or "apiVersion" not in document:
        raise ValueError(f"{version.key} has no name")
    return document


def resource_of(key: str, namespace: str, name: str) -> str:
    """Return the plural name of a kind from the key of an object: `pods` for `pods/default/web-1`."""
    prefix = key.removesuffix(f"/{name}")
    if namespace:
        prefix = prefix.removesuffix(f"/{namespace}")
    last_segment = prefix.rpartition("/")[2]
    return _PLURALS.get(last_segment, last_segment)


def is_heartbeat(before: Document, after: Document) -> bool:
    """Whether a version of a Lease only renews it."""
    if after["kind"] != "Lease":
        return False
    return _lease_spec_without_renew_time(before) == _lease_spec_without_renew_time(after)


def _lease_spec_without_renew_time(lease: Document) -> Document:
    return {name: value for name, value in (lease.get("spec") or {}).items() if name != "renewTime"}
