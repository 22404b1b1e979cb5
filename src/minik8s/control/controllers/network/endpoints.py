"""The Endpoints controller: writes the addresses of a Service's pods to its Endpoints object.

For clients that do not read EndpointSlices, such as `kubectl describe service` up to 1.32. As upstream, an object has
at most 1,000 addresses; EndpointSlices have all. Endpoints that users wrote for Services without a selector are left
alone.
"""

import asyncio
from collections.abc import Iterable
from functools import partial

import msgspec

from minik8s.api.core_v1 import ENDPOINTS, SERVICES, Endpoints, Pod, Service
from minik8s.api.documents import Document
from minik8s.api.meta_v1 import key_of
from minik8s.client.compact_pods import COMPACT_PODS
from minik8s.client.controller import Writes
from minik8s.client.victims import Victim
from minik8s.control.controllers.network.endpoint_subsets import ADDRESSES_MAX, ServiceAddresses
from minik8s.control.controllers.network.service_selectors import (
    can_change_endpoints,
    index_selectors,
    keys_of_services,
    selected_pods,
    selects_pod,
)
from minik8s.control.controllers.network.slice_plan import inherited_labels
from minik8s.control.controllers.network.trigger_times import TRIGGER_TIME, TriggerTimeTracker
from minik8s.control.controllers.shared import reconcile_pacing
from minik8s.control.controllers.shared.context import Context, Watch
from minik8s.control.controllers.shared.live_checks import is_cache_current
from minik8s.control.controllers.shared.reconcile_pacing import ReconcilePacing
from minik8s.control.controllers.shared.selector_indexes import LabelIndex

MANAGED_BY = "endpoints.kubernetes.io/managed-by"
MANAGER = "endpoint-controller"
OVER_CAPACITY = "endpoints.kubernetes.io/over-capacity"
_PODS_PER_STEP = 2000
_PAUSE_PER_POD_S = 500e-6
# After a deletion the key is checked again: a cache that lists again has no event for a Service that has come and gone.
_RECHECK_S = 10.0


class EndpointsController:
    """Maintains the Endpoints of Services that have a selector. Keys are Services."""

    name = "endpoints"

    def __init__(self, context: Context) -> None:
        self._client = context.client
        self._services = context.informer(SERVICES)
        self._pods = context.informer(COMPACT_PODS)
        self._pods_by_label = LabelIndex(self._pods)
        self._endpoints = context.informer(ENDPOINTS)
        self._pacing = ReconcilePacing(context.clock, pause_per_object_s=_PAUSE_PER_POD_S)
        self._tracked_addresses: dict[str, ServiceAddresses] = {}  # of large Services; events of pods keep them current
        index_selectors(self._services)
        self._trigger_times = TriggerTimeTracker(self._services, self._pods)
        self._services.add_handler(self._on_service_changed)
        self._pods.add_handler(self._on_pod_changed)

    def watches(self) -> Iterable[Watch]:
        return (
            Watch(SERVICES, lambda service: [key_of(service)]),
            Watch(COMPACT_PODS, partial(keys_of_services, self._services), can_change_endpoints),
            Watch(ENDPOINTS, lambda endpoints: [key_of(endpoints)]),
        )

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        service = self._services.get(key)
        endpoints = self._endpoints.get(key)
        if service is None:
            self._pacing.forget(key)
            if endpoints is None or (endpoints.metadata.labels or {}).get(MANAGED_BY) != MANAGER:
                return None
            is_service_gone = partial(is_cache_current, self._client, SERVICES, key, None)
            for victim in await Victim.confirmed(ENDPOINTS, [endpoints], is_service_gone):
                await victim.delete(writes)
            return _RECHECK_S
        if not service.spec.selector or service.spec.type == "ExternalName":
            return None
        if pause_s := self._pacing.pause_left_s(key):
            return pause_s

        tracked = self._tracked_addresses.get(key)
        addresses = tracked or await self._collect_addresses(key, service)
        subsets, is_truncated = addresses.subsets()
        annotations = {
            OVER_CAPACITY: "truncated" if is_truncated else None,
            TRIGGER_TIME: self._trigger_times.take(service),
        }
        await _write_endpoints(service, endpoints, subsets, annotations, writes)

        # With tracked addresses, the work was only for those that fit into the object.
        pods_looked_at = min(addresses.pod_count, ADDRESSES_MAX) if tracked else addresses.pod_count
        self._pacing.start_pause(key, pods_looked_at)
        return None

    async def _collect_addresses(self, key: str, service: Service) -> ServiceAddresses:
        """Looks at all pods of a Service. If they are many, events update the result from then on."""
        addresses = ServiceAddresses(service)
        pods = selected_pods(self._pods_by_label, service)
        if len(pods) > reconcile_pacing.FEW:
            self._tracked_addresses[key] = addresses
        try:
            for number, pod in enumerate(pods, 1):
                # A pod may have changed while other tasks ran.
                if (current := self._pods.get(key_of(pod))) and selects_pod(service, current):
                    addresses.add(current)
                if number % _PODS_PER_STEP == 0:
                    await asyncio.sleep(0)  # Let other tasks run, such as the one that renews the leader's Lease.
        except BaseException:
            self._tracked_addresses.pop(key, None)  # They are incomplete.
            raise
        return addresses

    def _on_service_changed(self, type_: str, old: Service | None, new: Service) -> None:
        self._tracked_addresses.pop(key_of(new), None)

    def _on_pod_changed(self, type_: str, old: Pod | None, new: Pod) -> None:
        if not self._tracked_addresses or not can_change_endpoints(type_, old, new):
            return
        if old:
            for key in keys_of_services(self._services, old):
                if addresses := self._tracked_addresses.get(key):
                    addresses.remove(new.metadata.name)
        if type_ != "DELETED":
            for key in keys_of_services(self._services, new):
                if addresses := self._tracked_addresses.get(key):
                    addresses.add(new)


async def _write_endpoints(
    service: Service, endpoints: Endpoints | None, subsets: list[Document], annotations: Document, writes: Writes
) -> None:
    """Creates the Endpoints, or patches them if they differ. An annotation with the value None is left out."""
    meta = service.metadata
    labels = inherited_labels(service) | {MANAGED_BY: MANAGER}
    if endpoints is None:
        annotations = {name: value for name, value in annotations.items() if value}
        metadata = {"name": meta.name, "namespace": meta.namespace, "labels": labels, "annotations": annotations}
        await writes.create(ENDPOINTS, {"metadata": metadata, "subsets": subsets})
        return

    old_meta = endpoints.metadata
    old_labels = old_meta.labels or {}
    desired_subsets = msgspec.convert({"subsets": subsets}, Endpoints).subsets
    has_same_subsets = (endpoints.subsets or []) == (desired_subsets or [])
    has_same_capacity_note = (old_meta.annotations or {}).get(OVER_CAPACITY) == annotations[OVER_CAPACITY]
    if has_same_subsets and has_same_capacity_note and old_labels == labels:
        return

    metadata_patch = {
        "uid": old_meta.uid,
        # A delayed write must fail if the object has changed: its addresses would be those of deleted pods.
        "resourceVersion": old_meta.resourceVersion,
        "labels": dict.fromkeys(old_labels) | labels,
        "annotations": annotations,
    }
    patch = {"metadata": metadata_patch, "subsets": subsets or None}
    await writes.patch(ENDPOINTS, meta.name, patch, namespace=meta.namespace)
