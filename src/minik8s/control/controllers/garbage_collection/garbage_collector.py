"""The garbage collector: deletes objects whose owners are gone.

A key is one object, `plural/namespace/name`; for custom kinds, `plural` is the name of the CustomResourceDefinition.
Each object is checked in two roles:

* As a dependent: if some of its owners are gone, the references to them are removed; if all are gone, the object is
  deleted. Whether an owner is gone is read from the server. The caches of different kinds are at different revisions,
  so a dependent is often seen before its owner.
* As an owner that is being deleted: with the finalizer `orphan`, the references of its dependents are removed first.
  With `foregroundDeletion`, it is deleted after the dependents that block it (blockOwnerDeletion).

An owner must have the UID in the reference, and be in the dependent's namespace or cluster-scoped. As upstream, a
reference to an object in another namespace counts as a reference to a missing owner. An object whose reference
names a kind or version that is not served stays, unless the collector has seen the deletion of that owner.

`dependent_action` and `is_deletion_blocked` are pure.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

import msgspec

from minik8s.api.core_v1 import EVENTS
from minik8s.api.errors import StatusError
from minik8s.api.kind import Kind
from minik8s.api.meta_v1 import OwnerReference, key_of
from minik8s.client.controller import Writes
from minik8s.client.events import WARNING
from minik8s.client.informer import Informer, reach_all
from minik8s.client.unstructured import PartialObject, metadata_kind
from minik8s.control.controllers.shared.builtin_kinds import KINDS
from minik8s.control.controllers.shared.concurrent_writes import write_concurrently
from minik8s.control.controllers.shared.context import Context, Watch
from minik8s.control.controllers.shared.custom_kinds import DEFINITIONS, Definition, kind_of
from minik8s.kit.data.bounded_cache import BoundedCache

ORPHAN = "orphan"
FOREGROUND = "foregroundDeletion"

_GONE_MAX = 500  # as upstream
_ABSENT_S = 30.0  # A UID that is gone can only return when the store is restored from a backup.
_COMPONENT = "garbage-collector-controller"

SOLID, WAITING, ABSENT = "solid", "waiting", "absent"
"""The states of an owner: it exists; it is being deleted in the foreground; it is gone."""


@dataclass(slots=True)
class DependentAction:
    """What the garbage collector does with a dependent: delete it, or remove references to its owners."""

    delete: str = ""  # the propagation policy of the deletion; "": do not delete
    drop: list[str] = field(default_factory=list)  # UIDs of owners whose references are removed


def dependent_action(finalizers: Sequence[str], owners: dict[str, str], *, has_dependents: bool) -> DependentAction:
    """Decides what to do with a dependent, as upstream's attemptToDeleteItem.

    `owners`: UID → SOLID, WAITING or ABSENT.
    """
    gone = [uid for uid, state in owners.items() if state != SOLID]
    if not gone:
        return DependentAction()
    if len(gone) < len(owners):
        return DependentAction(drop=gone)
    if WAITING in owners.values() and has_dependents:
        # The owner is deleted in the foreground, so its dependents must be, too.
        return DependentAction(delete="Foreground")
    if ORPHAN in finalizers:
        return DependentAction(delete="Orphan")
    return DependentAction(delete="Foreground" if FOREGROUND in finalizers else "Background")


def is_deletion_blocked(owner_uid: str, dependents: Iterable[Any]) -> bool:
    """Whether a dependent blocks the foreground deletion of an owner."""
    return any(
        reference.uid == owner_uid and reference.blockOwnerDeletion
        for dependent in dependents
        for reference in dependent.metadata.ownerReferences or ()
    )


class GarbageCollector:
    """Deletes the dependents of deleted owners, or only their owner references, for all built-in and custom kinds.

    Keys are objects of any kind.
    """

    name = "garbage"
    workers = 20  # as upstream: most keys are one request each

    def __init__(self, context: Context, kinds: Sequence[Kind[Any]] = KINDS) -> None:
        self._client = context.client
        # As upstream, events are left out: they have no owners, and expire after an hour.
        self._kinds = {kind.plural: kind for kind in kinds if kind.plural != EVENTS.plural}
        self._places = {(kind.group, kind.name): plural for plural, kind in self._kinds.items()}
        self._informers: dict[str, Informer[Any]] = {
            plural: context.informer(kind) for plural, kind in self._kinds.items()
        }
        # UID → plural and key → object: one look-up for all kinds, as there can be hundreds of custom ones.
        self._by_own_uid: dict[str, dict[str, Any]] = {}
        self._by_owner_uid: dict[str, dict[str, Any]] = {}
        for plural in self._informers:
            self._add_indexes(plural)
        self._context = context
        self._gone: BoundedCache[str, Kind[Any]] = BoundedCache(_GONE_MAX)  # the latest deleted objects, by UID
        self._absent: dict[tuple[str, ...], float] = {}  # owners that the server did not have → until when
        definitions = context.informer(DEFINITIONS)
        definitions.add_handler(self._on_definition_change)

    def watches(self) -> Iterable[Watch]:
        return [
            Watch(kind, self._event_key_mapper_for_resource(plural, kind), _can_change_ownership)
            for plural, kind in self._kinds.items()
        ]

    def _on_definition_change(self, type_: str, old: Definition | None, new: Definition) -> None:
        """Starts, updates or stops the informer of a custom kind when its definition changes."""
        kind = kind_of(new) if type_ != "DELETED" else None
        place = new.metadata.name or ""
        if self._kinds.get(place) == kind:
            return
        if place in self._kinds:
            gone = self._kinds.pop(place)
            self._places.pop((gone.group, gone.name), None)
            # The objects still exist if the definition is only temporarily not served.
            informer = self._informers[place]
            self._context.unfollow(informer, is_gone=type_ == "DELETED")  # This calls `keys`, which needs the informer.
            del self._informers[place]
            informer.store.remove_index("uid")
            informer.store.remove_index("owner")
        if kind is not None:
            informer = self._context.follow(
                self.name, Watch(kind, self._event_key_mapper_for_resource(place, kind), _can_change_ownership)
            )
            self._kinds[place], self._informers[place] = kind, informer
            self._add_indexes(place)
            self._places[kind.group, kind.name] = place

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        plural, _, place = key.partition("/")
        if plural not in self._kinds:
            return None  # The kind has been deleted in the meantime.
        kind, obj = self._kinds[plural], self._informers[plural].get(place)
        if obj is None:
            return None
        meta = obj.metadata
        finalizers = meta.finalizers or ()
        try:
            if meta.deletionTimestamp is not None:
                if ORPHAN in finalizers:
                    await self._orphan_dependents(kind, obj, writes)
                elif FOREGROUND in finalizers:
                    return await self._delete_in_foreground(kind, obj, writes)
                return None
            if meta.ownerReferences:
                await self._collect_if_ownerless(kind, obj, writes)
        except StatusError as error:
            if error.reason != "NotFound":
                raise
        return None

    def _event_key_mapper_for_resource(self, plural: str, kind: Kind[Any]) -> Any:
        def keys(obj: Any) -> Iterable[str]:
            """The object itself if it may have lost an owner or is being deleted, and the objects that it affects."""
            meta = obj.metadata
            if meta.finalizers if meta.deletionTimestamp is not None else not self._has_solid_owners(obj):
                yield f"{plural}/{key_of(obj)}"
            current = self._informers[plural].get(key_of(obj))
            is_gone = current is None or current.metadata.uid != meta.uid
            if is_gone and meta.uid:
                self._gone.put(meta.uid, kind)
            if is_gone or meta.deletionTimestamp is not None:
                yield from self._by_owner_uid.get(meta.uid, ())
            # Owners whose foreground deletion may wait for this object.
            for uid in _owner_uids(obj):
                for key, owner in self._by_own_uid.get(uid, {}).items():
                    if owner.metadata.deletionTimestamp is not None:
                        yield key

        return keys

    def _has_solid_owners(self, obj: Any) -> bool:
        """Whether the caches have all owners of an object, and none is being deleted. If that changes, `keys` of the
        owner returns the object."""
        for reference in obj.metadata.ownerReferences or ():
            place = self._places.get((_owner_api_group(reference), reference.kind))
            if place is None:
                return False
            namespace = obj.metadata.namespace if self._kinds[place].namespaced else ""
            owner = self._informers[place].get(f"{namespace}/{reference.name}" if namespace else reference.name)
            if owner is None or owner.metadata.uid != reference.uid or owner.metadata.deletionTimestamp is not None:
                return False
        return True

    async def _collect_if_ownerless(self, kind: Kind[Any], obj: Any, writes: Writes) -> None:
        self._warn_of_owner_namespace(obj)
        namespace, name = obj.metadata.namespace or "", obj.metadata.name
        states: dict[str, str] = {}
        for reference in obj.metadata.ownerReferences:
            if not namespace and self._is_namespaced(reference):
                return  # As upstream: a cluster-scoped object cannot have a namespaced owner.
            states[reference.uid] = await self._owner_state(reference, obj)
        dependents = [dependent for _, dependent in self._dependents_of(obj.metadata.uid)]
        verdict = dependent_action(obj.metadata.finalizers or (), states, has_dependents=bool(dependents))
        if verdict.drop:
            await writes.patch(kind, name, _remove_owners_patch(obj, verdict.drop), namespace=namespace)
        elif verdict.delete:
            if WAITING in states.values() and any(map(_is_deleting_dependents, dependents)):
                # Objects that own each other would otherwise block each other for ever.
                obj = await writes.patch(kind, name, _unblock_owners_patch(obj), namespace=namespace)
            # The deletion must fail if the object has changed: its owner reference may just have been removed.
            seen = {"uid": obj.metadata.uid, "resource_version": obj.metadata.resourceVersion}
            await writes.delete(kind, name, namespace=namespace, propagation=verdict.delete, **seen)

    async def _owner_state(self, owner: OwnerReference, dependent: Any) -> str:
        place = self._places.get((_owner_api_group(owner), owner.kind))
        if place is None:
            # The kind is unknown, or the reference names a group that the kind had in earlier releases.
            for plural, owner_object in self._objects_with_uid(owner.uid):
                if _names_kind(owner, self._kinds[plural]) and _is_deleting_dependents(owner_object):
                    return WAITING
            return self._unreadable_owner_state(owner)
        kind = self._kinds[place]
        namespace = dependent.metadata.namespace if kind.namespaced else ""
        key = f"{namespace}/{owner.name}" if namespace else owner.name
        owner_object = self._informers[place].get(key)
        if owner_object is None or owner_object.metadata.uid != owner.uid:
            try:
                owner_object = await self._read_owner(kind, owner, namespace)
            except StatusError as error:
                if error.code != 404:
                    raise
                return self._unreadable_owner_state(owner)
            if owner_object is None:
                return ABSENT
        return WAITING if _is_deleting_dependents(owner_object) else SOLID

    def _unreadable_owner_state(self, owner: OwnerReference) -> str:
        """An owner whose kind or version is not served counts as existing, unless its deletion was seen."""
        gone = self._gone.get(owner.uid)
        return ABSENT if gone and _names_kind(owner, gone) else SOLID

    def _is_namespaced(self, owner: OwnerReference) -> bool:
        place = self._places.get((_owner_api_group(owner), owner.kind))
        return place is not None and self._kinds[place].namespaced

    def _warn_of_owner_namespace(self, obj: Any) -> None:
        """Emits a warning event if an owner exists, but in another namespace."""
        place = obj.metadata.namespace or ""
        for reference in obj.metadata.ownerReferences:
            homes = {owner_object.metadata.namespace or "" for _, owner_object in self._objects_with_uid(reference.uid)}
            if homes and not homes & {"", place}:
                kind = f"{reference.apiVersion}/{reference.kind}"
                owner = f"[{kind}, namespace: {place}, name: {reference.name}, uid: {reference.uid}]"
                message = f'ownerRef {owner} does not exist in namespace "{place}"'
                self._context.events.event(obj, WARNING, "OwnerRefInvalidNamespace", message, component=_COMPONENT)

    async def _read_owner(self, kind: Kind[Any], owner: OwnerReference, namespace: str) -> PartialObject | None:
        """Reads an owner from the server; None if it is gone. Raises StatusError 404 if its version is not served.

        A missing owner is not read again for `_ABSENT_S`: it may have had thousands of dependents.
        """
        place = (owner.apiVersion, owner.kind, namespace, owner.name, owner.uid)
        now_s = self._context.clock.monotonic_s()
        if now_s < self._absent.get(place, 0.0):
            return None
        owner_object = await self._request_owner(kind, owner, namespace)
        if owner_object is None:
            self._absent = {key: until_s for key, until_s in self._absent.items() if now_s < until_s}
            self._absent[place] = now_s + _ABSENT_S
        return owner_object

    async def _request_owner(self, kind: Kind[Any], owner: OwnerReference, namespace: str) -> PartialObject | None:
        named_kind = replace(metadata_kind(kind), version=owner.apiVersion.rpartition("/")[2])
        try:
            owner_object = await self._client.get(named_kind, owner.name, namespace=namespace)
        except StatusError as error:
            if error.reason != "NotFound" or not error.name:  # Without a name, the error is about the path.
                raise
            return None
        return owner_object if owner_object.metadata.uid == owner.uid else None

    async def _orphan_dependents(self, kind: Kind[Any], obj: Any, writes: Writes) -> None:
        await self._wait_for_fresh_caches(kind)
        uid = obj.metadata.uid

        async def orphan(entry: tuple[str, Any]) -> None:
            plural, dependent = entry
            meta, patch = dependent.metadata, _remove_owners_patch(dependent, [uid])
            await writes.patch(self._kinds[plural], meta.name, patch, namespace=meta.namespace or "")

        await write_concurrently(self._dependents_of(uid), orphan)
        await self._drop_finalizer(kind, obj, ORPHAN, writes)

    async def _delete_in_foreground(self, kind: Kind[Any], obj: Any, writes: Writes) -> float | None:
        """Removes the finalizer `foregroundDeletion` of an owner once no dependent blocks it.

        Each dependent is deleted under its own key (see `keys`).
        """
        if is_deletion_blocked(obj.metadata.uid, self._by_owner_uid.get(obj.metadata.uid, {}).values()):
            return None
        await self._wait_for_fresh_caches(kind)
        if is_deletion_blocked(obj.metadata.uid, self._by_owner_uid.get(obj.metadata.uid, {}).values()):
            return None
        await self._drop_finalizer(kind, obj, FOREGROUND, writes)
        return None

    async def _wait_for_fresh_caches(self, kind: Kind[Any]) -> None:
        """Waits until the caches of all kinds include all objects that exist now, so that no dependent is missed."""
        await reach_all(self._informers.values(), await self._client.current_revision(kind))

    async def _drop_finalizer(self, kind: Kind[Any], obj: Any, finalizer: str, writes: Writes) -> None:
        meta = obj.metadata
        left = [name for name in meta.finalizers or () if name != finalizer]
        patch = {"metadata": {"uid": meta.uid, "resourceVersion": meta.resourceVersion, "finalizers": left or None}}
        await writes.patch(kind, meta.name, patch, namespace=meta.namespace or "")

    def _add_indexes(self, plural: str) -> None:
        store, prefix = self._informers[plural].store, f"{plural}/"
        store.add_index("uid", lambda obj: [obj.metadata.uid], buckets=self._by_own_uid, prefix=prefix)
        store.add_index("owner", _owner_uids, buckets=self._by_owner_uid, prefix=prefix)

    def _dependents_of(self, uid: str) -> list[tuple[str, Any]]:
        """The objects that name this UID as an owner, each with its plural."""
        return [(key.partition("/")[0], obj) for key, obj in self._by_owner_uid.get(uid, {}).items()]

    def _objects_with_uid(self, uid: str) -> list[tuple[str, Any]]:
        """The objects with this UID, each with its plural."""
        return [(key.partition("/")[0], obj) for key, obj in self._by_own_uid.get(uid, {}).items()]


def _can_change_ownership(type_: str, old: Any, new: Any) -> bool:
    """Whether an event matters to the garbage collector. As upstream, most changes of an object do not."""
    if type_ != "MODIFIED":
        return True
    before, after = old.metadata, new.metadata
    return bool(
        before.ownerReferences != after.ownerReferences
        or before.finalizers != after.finalizers
        or before.deletionTimestamp != after.deletionTimestamp
    )


def _owner_uids(obj: Any) -> list[str]:
    return [reference.uid for reference in obj.metadata.ownerReferences or ()]


def _owner_api_group(owner: OwnerReference) -> str:
    return owner.apiVersion.rpartition("/")[0]


def _names_kind(owner: OwnerReference, kind: Kind[Any]) -> bool:
    """Whether a reference names a kind, also in lower case or by the group that had it in earlier releases."""
    return owner.kind in (kind.name, kind.name.lower()) and _owner_api_group(owner) in (kind.group, "extensions")


def _is_deleting_dependents(obj: Any) -> bool:
    """Whether the object is deleted in the foreground, after its dependents."""
    return obj.metadata.deletionTimestamp is not None and FOREGROUND in (obj.metadata.finalizers or ())


def _unblock_owners_patch(obj: Any) -> dict[str, Any]:
    references = [
        msgspec.to_builtins(reference) | {"blockOwnerDeletion": False} for reference in obj.metadata.ownerReferences
    ]
    meta = {"uid": obj.metadata.uid, "resourceVersion": obj.metadata.resourceVersion}
    return {"metadata": meta | {"ownerReferences": references}}


def _remove_owners_patch(obj: Any, uids: Sequence[str]) -> dict[str, Any]:
    left = [
        msgspec.to_builtins(reference) for reference in obj.metadata.ownerReferences or () if reference.uid not in uids
    ]
    meta = {"uid": obj.metadata.uid, "resourceVersion": obj.metadata.resourceVersion}
    return {"metadata": meta | {"ownerReferences": left or None}}
