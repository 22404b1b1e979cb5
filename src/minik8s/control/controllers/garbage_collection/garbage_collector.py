"""The garbage collector: deletes objects whose owners are gone.

A key is one object, `plural/namespace/name`; for custom kinds, `plural` is the name of the CustomResourceDefinition.
Each object is checked in two roles:

* As a dependent: if some of its owners are gone, the references to them are removed; if all are gone, the object is
  deleted.
* As an owner that is being deleted: with the finalizer `orphan`, the references of its dependents are removed first.
  With `foregroundDeletion`, it is deleted after the dependents that block it (blockOwnerDeletion).

An owner must have the UID in the reference, and be in the dependent's namespace or cluster-scoped. As upstream, a
reference to an object in another namespace counts as a reference to a missing owner. An object whose reference
names a kind or version that is not served stays, unless that kind was deleted with the owner. If it blocks an
owner that is deleted in the foreground, that owner waits until a user corrects the reference, as upstream.

The objects of aggregated API servers have no caches and no keys. One further key lists and checks them all.

`ownership` has the rules, `object_graph` the caches, and `owner_states` confirms at the server that an owner is gone.
"""

import asyncio
from collections.abc import Iterable, Sequence
from typing import Any

from minik8s.api.apiregistration_v1 import APISERVICES
from minik8s.api.conditions import find_condition
from minik8s.api.core_v1 import EVENTS, NAMESPACES
from minik8s.api.errors import StatusError
from minik8s.api.kind import Kind
from minik8s.api.meta_v1 import ObjectWithMetadata, OwnerReference, key_of
from minik8s.client.controller import Writes
from minik8s.client.events import WARNING, InvolvedObject
from minik8s.client.informer import BROKEN_AFTER_S
from minik8s.client.unstructured import PartialObject, list_metadata
from minik8s.client.victims import Victim
from minik8s.control.controllers.garbage_collection.object_graph import Dependents, ObjectGraph
from minik8s.control.controllers.garbage_collection.owner_states import UNSERVED, OwnerStates
from minik8s.control.controllers.garbage_collection.ownership import (
    FOREGROUND,
    ORPHAN,
    SOLID,
    WAITING,
    can_change_ownership,
    dependent_action,
    is_deleting_dependents,
    is_deletion_blocked,
    owner_api_group,
    owner_uids,
    remove_owners_patch,
    unblock_owners_patch,
)
from minik8s.control.controllers.garbage_collection.uncached_dependents import lagging_caches, list_dependents
from minik8s.control.controllers.shared.aggregated_kinds import discover_aggregated_kinds
from minik8s.control.controllers.shared.builtin_kinds import KINDS
from minik8s.control.controllers.shared.concurrent_writes import write_concurrently
from minik8s.control.controllers.shared.context import Context, Watch
from minik8s.control.controllers.shared.custom_kinds import DEFINITIONS, Definition, kind_of
from minik8s.kit.data.bounded_cache import BoundedCache
from minik8s.kit.process.log import get_logger
from minik8s.kit.time.cluster_timers import RoutineDelay

log = get_logger(__name__)

_AGGREGATED = "aggregated"  # the key for all objects of aggregated API servers
_POLL_S = 30.0
_LOOK_AGAIN_S = 2.0  # for blocking dependents whose end has no event
_WAITING_OWNERS_MAX = 500
_COMPONENT = "garbage-collector-controller"


class GarbageCollector:
    """Deletes the dependents of deleted owners, or only their owner references, for all kinds.

    Keys are objects of any kind.
    """

    name = "garbage"
    workers = 20  # as upstream: most keys are one request each
    sync_timeout_s = 30.0  # as upstream

    def __init__(self, context: Context, kinds: Sequence[Kind[Any]] = KINDS) -> None:
        self._context = context
        self._client = context.client
        self._graph = ObjectGraph(context)
        for kind in kinds:
            # As upstream, events are left out: they have no owners, and expire after an hour.
            if kind.plural != EVENTS.plural:
                self._graph.add_kind(kind.plural, kind, context.informer(kind))
        self._owner_states = OwnerStates(context, self._graph)

        self._api_services = context.informer(APISERVICES)
        # By group and name; None until they have been discovered.
        self._aggregated_kinds: dict[tuple[str, str], Kind[PartialObject]] | None = None
        self._polled: dict[Kind[Any], list[PartialObject]] = {}  # the aggregated objects with owners, as last listed
        # By UID, since when an orphaning owner has been waiting for kinds that cannot be listed.
        self._waiting_since_s: BoundedCache[str, float] = BoundedCache(_WAITING_OWNERS_MAX)
        context.informer(DEFINITIONS).add_handler(self._on_definition_change)

    def watches(self) -> Iterable[Watch]:
        for resource, kind in self._graph.kinds.items():
            yield self._watch_of(resource, kind)
        yield Watch(APISERVICES, lambda api_service: [_AGGREGATED] if api_service.spec.service else [])
        yield Watch(DEFINITIONS, self._keys_naming_definition)

    def on_elected(self) -> None:
        """Forgets the aggregated kinds, which only a leader discovers."""
        self._aggregated_kinds = None

    def on_resumed(self) -> None:
        """Keeps the aggregated kinds, as their servers may be silent."""

    def _keys_naming_definition(self, definition: Definition) -> Iterable[str]:
        """Yields the objects whose owner has this kind and is not cached. It could not be read before."""
        if (kind := kind_of(definition)) is not None:
            for key, _ in self._graph.dependents_of_uncached_owners(kind):
                yield key

    def _on_definition_change(self, type_: str, old: Definition | None, new: Definition) -> None:
        """Starts, updates or stops the informer of a custom kind when its definition changes."""
        kind = kind_of(new) if type_ != "DELETED" else None
        resource = new.metadata.name or ""
        if self._graph.kinds.get(resource) == kind:
            return
        if resource in self._graph.kinds:
            self._graph.remove_kind(resource, is_gone=type_ == "DELETED")
        if kind is not None:
            informer = self._context.follow(self.name, self._watch_of(resource, kind))
            self._graph.add_kind(resource, kind, informer)

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        if key == _AGGREGATED:
            return await self._poll_aggregated_kinds()
        resource, _, object_key = key.partition("/")
        if resource not in self._graph.kinds:
            return None  # The kind has been deleted in the meantime.
        obj = self._graph.informers[resource].get(object_key)
        return None if obj is None else await self._check_object(self._graph.kinds[resource], obj)

    async def _check_object(self, kind: Kind[Any], obj: InvolvedObject) -> float | None:
        meta = obj.metadata
        if meta.deletionTimestamp is None:
            if meta.ownerReferences:
                return await self._collect_if_ownerless(kind, obj)
        elif ORPHAN in (meta.finalizers or ()):
            return await self._orphan_dependents(kind, obj)
        elif FOREGROUND in (meta.finalizers or ()):
            return await self._delete_in_foreground(kind, obj)
        return None

    async def _poll_aggregated_kinds(self) -> float | None:
        """Checks the objects of aggregated API servers, and the cached objects that may have lost such an owner."""
        kinds = await self._discover_aggregated_kinds()
        async with asyncio.TaskGroup() as tasks:
            for kind in kinds:
                tasks.create_task(self._poll_aggregated_kind(kind))
        has_remote = any(api_service.spec.service for api_service in self._api_services.items.values())
        return RoutineDelay(_POLL_S) if has_remote else None

    async def _poll_aggregated_kind(self, kind: Kind[PartialObject]) -> None:
        try:
            objects = await list_metadata(self._client, kind)
            self._polled[kind] = [obj for obj in objects if obj.metadata.ownerReferences]
            living_uids = {obj.metadata.uid for obj in objects if obj.metadata.deletionTimestamp is None}
            dependents = self._graph.dependents_of_uncached_owners(kind, except_uids=living_uids)
            to_check: Dependents = [(self._graph.kind_of_key(key), obj) for key, obj in dependents]
            to_check += [(kind, obj) for obj in objects]
            await write_concurrently(to_check, lambda kind_and_object: self._check_object(*kind_and_object))
        except StatusError as error:
            log.info("cannot collect the garbage of an aggregated kind", kind=kind.name, error=error.message)

    async def _discover_aggregated_kinds(self) -> list[Kind[PartialObject]]:
        """Returns the kinds whose servers respond. As upstream, the kinds of a silent server stay known."""
        discovered = await discover_aggregated_kinds(self._client, self._api_services.items.values())
        known_kinds = (self._aggregated_kinds or {}).values()
        silent_kinds = [kind for kind in known_kinds if f"{kind.group}/{kind.version}" in discovered.silent]
        self._aggregated_kinds = {(kind.group, kind.name): kind for kind in [*silent_kinds, *discovered.kinds]}
        self._polled = {kind: self._polled.get(kind, []) for kind in self._aggregated_kinds.values()}
        return discovered.kinds

    def _watch_of(self, resource: str, kind: Kind[Any]) -> Watch:
        graph = self._graph

        def affected_keys(obj: ObjectWithMetadata) -> Iterable[str]:
            meta = obj.metadata
            is_terminating = meta.deletionTimestamp is not None

            # The object itself, if it waits for a finalizer or may have lost an owner.
            needs_check = bool(meta.finalizers) if is_terminating else not graph.has_solid_owners(obj)
            if needs_check:
                yield f"{resource}/{key_of(obj)}"

            # Its dependents, if it is gone or being deleted.
            cached: ObjectWithMetadata | None = graph.informers[resource].get(key_of(obj))
            is_gone = cached is None or cached.metadata.uid != meta.uid
            if is_gone and meta.uid:
                self._owner_states.record_deletion(meta.uid, kind)
            if is_gone or is_terminating:
                yield from graph.by_owner_uid.get(meta.uid, ())

            # Its owners, if their foreground deletion may wait for it.
            for uid in owner_uids(obj):
                for key, owner in graph.by_own_uid.get(uid, {}).items():
                    if owner.metadata.deletionTimestamp is not None:
                        yield key

        return Watch(kind, affected_keys, can_change_ownership)

    async def _collect_if_ownerless(self, kind: Kind[Any], obj: InvolvedObject) -> float | None:
        """Deletes an object if all its owners are gone, and otherwise removes the references to those that are."""
        self._warn_of_owner_namespace(obj)
        references = obj.metadata.ownerReferences or ()
        states: dict[str, str] = {}
        for reference in references:
            owner_kind = self._kind_of_owner(reference)
            if owner_kind and owner_kind.namespaced and not obj.metadata.namespace:
                return None  # As upstream: a cluster-scoped object cannot have a namespaced owner.
            states[reference.uid] = await self._owner_states.state_of(reference, owner_kind, obj)
        if UNSERVED in states.values():
            # As upstream, the object stays as it is. An API server may learn of a version later than the collector.
            return RoutineDelay(_POLL_S)

        dependents = [dependent for _, dependent in self._graph.dependents_of(obj.metadata.uid)]
        action = dependent_action(obj.metadata.finalizers or (), states, has_dependents=bool(dependents))
        # The server has confirmed the states. The version matters, too: a reference may just have been removed.
        victim: Victim[InvolvedObject] | None = Victim.unchanged(kind, obj).even_if_busy(self._client)
        if victim and action.drop:
            await victim.patch(self._client, remove_owners_patch(obj, action.drop))
        may_be_cycle = WAITING in states.values() and any(map(is_deleting_dependents, dependents))
        if victim and action.delete and may_be_cycle:
            # Objects that own each other would otherwise block each other for ever.
            victim = await victim.patch(self._client, unblock_owners_patch(obj))
        if victim and action.delete:
            await victim.delete(self._client, propagation=action.delete)

        # As upstream, an owner is read again until its informer has seen it. If it is deleted before the informer's
        # first list, no event says so.
        solid_owners = [reference for reference in references if states[reference.uid] == SOLID]
        return RoutineDelay(_POLL_S) if any(map(self._graph.is_missing_in_cache, solid_owners)) else None

    def _kind_of_owner(self, owner: OwnerReference) -> Kind[Any] | None:
        aggregated = self._aggregated_kinds or {}
        return self._graph.kind_of_owner(owner) or aggregated.get((owner_api_group(owner), owner.kind))

    def _warn_of_owner_namespace(self, obj: InvolvedObject) -> None:
        """Emits a warning event if an owner exists, but in another namespace."""
        namespace = obj.metadata.namespace or ""
        for reference in obj.metadata.ownerReferences or ():
            owners = self._graph.by_own_uid.get(reference.uid, {}).values()
            owner_namespaces = {owner.metadata.namespace or "" for owner in owners}
            if owner_namespaces and owner_namespaces.isdisjoint({"", namespace}):
                kind = f"{reference.apiVersion}/{reference.kind}"
                description = f"[{kind}, namespace: {namespace}, name: {reference.name}, uid: {reference.uid}]"
                message = f'ownerRef {description} does not exist in namespace "{namespace}"'
                self._context.events.event(obj, WARNING, "OwnerRefInvalidNamespace", message, component=_COMPONENT)

    async def _orphan_dependents(self, kind: Kind[Any], obj: ObjectWithMetadata) -> float | None:
        """Removes the references to an owner from its dependents, and then its finalizer `orphan`."""

        async def orphan(dependent_kind: Kind[Any], dependent: ObjectWithMetadata) -> None:
            patch = remove_owners_patch(dependent, [obj.metadata.uid])
            await Victim.unchanged(dependent_kind, dependent).even_if_busy(self._client).patch(self._client, patch)

        cached, listed, skipped_kinds = await self._all_dependents(obj)
        await write_concurrently([*cached, *listed], lambda kind_and_object: orphan(*kind_and_object))
        if self._should_wait_for_kinds(obj.metadata.uid, skipped_kinds):
            return _LOOK_AGAIN_S
        await Victim.unchanged(kind, obj).even_if_busy(self._client).remove_finalizer(self._client, ORPHAN)
        return None

    def _should_wait_for_kinds(self, owner_uid: str, skipped_kinds: Iterable[Kind[Any]]) -> bool:
        """Whether an orphaning owner still waits for kinds that could not be listed.

        A dependent that is not orphaned is deleted later, so a short failure of its kind must not hide it.
        """
        failing_s = self._failing_kinds()
        if all(failing_s.get(kind, 0.0) >= BROKEN_AFTER_S for kind in skipped_kinds):
            return False
        now_s = self._context.clock.monotonic_s()
        since_s = self._waiting_since_s.get(owner_uid)
        if since_s is None:
            since_s = now_s
            self._waiting_since_s.put(owner_uid, since_s)
        return now_s - since_s < BROKEN_AFTER_S

    async def _delete_in_foreground(self, kind: Kind[Any], obj: ObjectWithMetadata) -> float | None:
        """Removes the finalizer `foregroundDeletion` of an owner once no dependent blocks it.

        Each cached dependent is deleted under its own key (see `affected_keys`).
        """
        uid = obj.metadata.uid
        if is_deletion_blocked(uid, self._graph.by_owner_uid.get(uid, {}).values()):
            return None

        cached, listed, skipped_kinds = await self._all_dependents(obj)
        living = [(kind, dependent) for kind, dependent in listed if dependent.metadata.deletionTimestamp is None]
        await write_concurrently(living, lambda kind_and_object: self._collect_if_ownerless(*kind_and_object))
        if is_deletion_blocked(uid, (dependent for _, dependent in [*cached, *listed])):
            return _LOOK_AGAIN_S if listed or skipped_kinds else None
        await Victim.unchanged(kind, obj).even_if_busy(self._client).remove_finalizer(self._client, FOREGROUND)
        return None

    async def _all_dependents(self, obj: ObjectWithMetadata) -> tuple[Dependents, Dependents, list[Kind[Any]]]:
        """Returns the dependents in the caches, those of the kinds that it had to list, and the kinds that failed."""
        revision = await self._client.current_revision(NAMESPACES)
        lagging = await lagging_caches(self._graph.informers, revision)
        if self._aggregated_kinds is None:
            await self._discover_aggregated_kinds()

        uncached = [kind for resource, kind in self._graph.kinds.items() if resource in lagging]
        uncached += (self._aggregated_kinds or {}).values()
        listed, skipped = await list_dependents(self._client, uncached, obj.metadata, failing=self._failing_kinds())

        uid = obj.metadata.uid
        listed_kinds = [kind for kind in uncached if kind not in skipped]
        cached = [(kind, dependent) for kind, dependent in self._graph.dependents_of(uid) if kind not in listed_kinds]
        # For an aggregated kind that cannot be listed now, the result of its last poll counts as its cache.
        for kind in skipped:
            cached += [(kind, polled) for polled in self._polled.get(kind, ()) if uid in owner_uids(polled)]
        return cached, [*listed], skipped

    def _failing_kinds(self) -> dict[Kind[Any], float]:
        """Returns the kinds that their informer or APIService shows to be unavailable, and for how many seconds."""
        failing_s = {}
        for resource, informer in self._graph.informers.items():
            if (refused_s := informer.refused_for_s) is not None:
                failing_s[self._graph.kinds[resource]] = refused_s
        for kind in (self._aggregated_kinds or {}).values():
            api_service = self._api_services.get(f"{kind.version}.{kind.group}")
            available = find_condition(api_service, "Available") if api_service else None
            if available and available.status != "True":
                since = available.lastTransitionTime
                failing_s[kind] = self._context.clock.now_s() - since.timestamp() if since else 0.0
        return failing_s
