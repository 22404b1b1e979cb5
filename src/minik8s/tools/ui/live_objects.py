"""Follows the objects that a user may read, and describes each change by its difference to the version before. Pure."""

from collections.abc import Callable, Iterable
from typing import NamedTuple

import msgspec

from minik8s.api.documents import Document
from minik8s.kit.data.json_tree import apply_merge_patch
from minik8s.tools.timeline.document import ObjectIdentity, Timeline, TimelineObjectChange, qualified_resource_name
from minik8s.tools.timeline.merge_patch import NullNotPatchable, create_patch
from minik8s.tools.timeline.object_history import displayed_fields, is_heartbeat


class ObjectKey(NamedTuple):
    """What identifies an object that exists."""

    resource: str  # with its group
    namespace: str
    name: str


class _ExistingObject(NamedTuple):
    """The latest version of an object that has not been deleted."""

    id: int
    uid: str
    document: Document


class LiveObjects:
    """The objects that exist now, starting with those at the end of a timeline."""

    def __init__(self, past: Timeline, hide: Callable[[Document], Document]) -> None:
        """`hide` returns the part of a Secret that the timeline may contain."""
        self._hide = hide
        self._next_id = len(past.objects)
        self._existing: dict[ObjectKey, _ExistingObject] = {}
        for change in past.changes:
            identity = past.objects[change.object]
            key = ObjectKey(identity.qualified_resource, identity.namespace, identity.name)
            if change.type == "delete":
                self._existing.pop(key, None)
                continue
            document = change.value
            if document is None:
                document = apply_merge_patch(self._existing[key].document, change.patch)
            self._existing[key] = _ExistingObject(identity.id, identity.uid, document)

    def put(
        self, resource: str, document: Document, at_ms: float, *, is_new: bool
    ) -> tuple[ObjectIdentity | None, TimelineObjectChange | None]:
        """Add a version of an object. Returns its identity if it was unknown, and the change unless there is none."""
        metadata = document["metadata"]
        qualified_resource = qualified_resource_name(resource, document["apiVersion"])
        key = ObjectKey(qualified_resource, metadata.get("namespace", ""), metadata["name"])
        uid = metadata.get("uid", "")
        revision = int(metadata.get("resourceVersion") or 0)
        document = displayed_fields(document, self._hide)

        previous = self._existing.get(key)
        if previous is not None and previous.uid == uid:
            self._existing[key] = _ExistingObject(previous.id, uid, document)
            return None, _describe_update(previous, document, revision=revision, at_ms=at_ms)

        identity = ObjectIdentity(
            id=self._next_id,
            kind=document["kind"],
            api_version=document["apiVersion"],
            resource=resource,
            namespace=key.namespace,
            name=key.name,
            uid=uid,
        )
        self._next_id += 1
        self._existing[key] = _ExistingObject(identity.id, uid, document)
        change_type = "create" if is_new else "update"
        change = TimelineObjectChange(
            at_ms=at_ms, revision=revision, object=identity.id, type=change_type, value=document
        )
        return identity, change

    def delete(self, key: ObjectKey, revision: int, at_ms: float) -> TimelineObjectChange | None:
        """Remove an object. Returns the change, if the object was known."""
        deleted = self._existing.pop(key, None)
        if deleted is None:
            return None
        return TimelineObjectChange(at_ms=at_ms, revision=revision, object=deleted.id, type="delete")

    def keys_absent_from_list_result(
        self, resource: str, namespace: str, documents: Iterable[Document]
    ) -> list[ObjectKey]:
        """Return the known objects of a resource that a list does not contain. An empty `namespace` means all."""
        listed = {
            ObjectKey(resource, document["metadata"].get("namespace", ""), document["metadata"]["name"])
            for document in documents
        }
        in_scope = (key for key in self._existing if key.resource == resource and namespace in ("", key.namespace))
        return [key for key in in_scope if key not in listed]


def _describe_update(
    previous: _ExistingObject, document: Document, *, revision: int, at_ms: float
) -> TimelineObjectChange | None:
    """Return the change from the previous version; None if nothing has changed, or if it only renews a Lease."""
    change = TimelineObjectChange(at_ms=at_ms, revision=revision, object=previous.id, type="update")
    try:
        patch = create_patch(previous.document, document)
    except NullNotPatchable:
        return msgspec.structs.replace(change, value=document)
    if not patch or is_heartbeat(previous.document, document):
        return None
    return msgspec.structs.replace(change, patch=patch)
