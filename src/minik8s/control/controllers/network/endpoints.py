"""The Endpoints controller: writes the addresses of a Service's pods to its Endpoints object.

For clients that do not read EndpointSlices, such as `kubectl describe service` up to 1.32. As upstream, an object has
at most 1,000 addresses; EndpointSlices have all. Endpoints that users wrote for Services without a selector are left
alone.
"""

import math
from collections.abc import Iterable
from functools import partial
from typing import Any

import msgspec

from minik8s.api.core_v1 import ENDPOINTS, SERVICES, Endpoints, Pod, Service
from minik8s.api.meta_v1 import key_of, split_key
from minik8s.client.compact_pods import COMPACT_PODS
from minik8s.client.controller import Writes
from minik8s.control.controllers.network.endpointslice import endpoint_of, inherited_labels, ip_families_of, ports_of
from minik8s.control.controllers.network.service_selectors import (
    can_change_endpoints,
    index_selectors,
    keys_of_services,
    selected_pods,
)
from minik8s.control.controllers.shared import pod_states as pod_rules
from minik8s.control.controllers.shared.context import Context, Watch
from minik8s.control.controllers.shared.reconcile_pacing import ReconcilePacing, compute_in_thread_if_large
from minik8s.control.controllers.shared.selector_indexes import LabelIndex

MANAGED_BY = "endpoints.kubernetes.io/managed-by"
MANAGER = "endpoint-controller"
OVER_CAPACITY = "endpoints.kubernetes.io/over-capacity"
_ADDRESSES_MAX = 1000

Document = dict[str, Any]


def subsets_of(service: Service, pods: Iterable[Pod]) -> list[Document]:
    """Returns the addresses of the pods that the Service selects, in its primary IP family.

    As upstream, ports with the same addresses share a subset.
    """
    assert service.spec is not None
    family = ip_families_of(service)[0]
    by_port: dict[bytes, dict[str, Document]] = {}  # ports → addresses by pod UID
    ready: set[str] = set()
    for pod in pods:
        if pod_rules.is_terminating(pod) and not service.spec.publishNotReadyAddresses:
            continue
        endpoint = endpoint_of(service, pod, family)
        if endpoint is None:
            continue
        uid = endpoint["targetRef"]["uid"]
        if endpoint["conditions"]["ready"]:
            ready.add(uid)
        address = {"ip": endpoint["addresses"][0], "targetRef": endpoint["targetRef"]}
        address |= {name: endpoint[name] for name in ("hostname", "nodeName") if name in endpoint}
        # A headless Service may have no ports.
        ports = ports_of(service, pod) if service.spec.ports else [{}]
        for port in ports:
            by_port.setdefault(msgspec.json.encode(port), {})[uid] = address
    subsets: dict[frozenset[str], Document] = {}
    for encoded, addresses in by_port.items():
        subset = subsets.setdefault(frozenset(addresses), {})
        for uid, address in sorted(addresses.items(), key=lambda item: (item[1]["ip"], item[0])) if not subset else ():
            subset.setdefault("addresses" if uid in ready else "notReadyAddresses", []).append(address)
        if port := {name: value for name, value in msgspec.json.decode(encoded).items() if value}:
            subset.setdefault("ports", []).append(port)
    return sorted(subsets.values(), key=lambda subset: msgspec.json.encode(subset.get("ports")))


def truncate_addresses(subsets: Iterable[Document]) -> bool:
    """Reduces the addresses to the limit of one object, and returns whether some were removed.

    Each subset keeps its share, ready addresses first.
    """
    subsets = list(subsets)
    totals = {kind: sum(len(subset.get(kind, ())) for subset in subsets) for kind in ("addresses", "notReadyAddresses")}
    if sum(totals.values()) <= _ADDRESSES_MAX:
        return False
    kind, room = "notReadyAddresses", _ADDRESSES_MAX - totals["addresses"]
    if room < 0:
        kind, room = "addresses", _ADDRESSES_MAX
    left = room
    for subset in subsets:
        if kind == "addresses":
            subset.pop("notReadyAddresses", None)
        share = min(left, math.ceil(len(subset.get(kind, ())) * room / totals[kind]))
        kept = subset.pop(kind, [])[:share]
        left -= len(kept)
        if kept:
            subset[kind] = kept
    return True


class EndpointsController:
    """Maintains the Endpoints of Services that have a selector. Keys are Services."""

    name = "endpoints"

    def __init__(self, context: Context) -> None:
        self._services = context.informer(SERVICES)
        self._pods = LabelIndex(context.informer(COMPACT_PODS))
        self._endpoints = context.informer(ENDPOINTS)
        self._pacing = ReconcilePacing(context.clock, pause_per_object_s=500e-6)
        index_selectors(self._services)

    def watches(self) -> Iterable[Watch]:
        return (
            Watch(SERVICES, lambda service: [key_of(service)]),
            Watch(COMPACT_PODS, partial(keys_of_services, self._services), can_change_endpoints),
            Watch(ENDPOINTS, lambda endpoints: [key_of(endpoints)]),
        )

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        service, endpoints = self._services.get(key), self._endpoints.get(key)
        if service is None or service.metadata.deletionTimestamp is not None:
            self._pacing.forget(key)
            if endpoints is not None and (endpoints.metadata.labels or {}).get(MANAGED_BY) == MANAGER:
                namespace, name = split_key(key)
                await writes.delete(ENDPOINTS, name, namespace=namespace, uid=endpoints.metadata.uid)
            return None
        if not service.spec or not service.spec.selector or service.spec.type == "ExternalName":
            return None
        if left_s := self._pacing.pause_left_s(key):
            return left_s
        pods = selected_pods(self._pods, service)
        await _write_endpoints(
            service, endpoints, await compute_in_thread_if_large(len(pods), partial(subsets_of, service, pods)), writes
        )
        self._pacing.start_pause(key, len(pods))
        return None


async def _write_endpoints(
    service: Service, endpoints: Endpoints | None, subsets: list[Document], writes: Writes
) -> None:
    assert service.metadata is not None and service.spec is not None
    meta = service.metadata
    labels = inherited_labels(service) | {MANAGED_BY: MANAGER}
    over = {OVER_CAPACITY: "truncated"} if truncate_addresses(subsets) else {}
    if endpoints is None:
        metadata = {"name": meta.name, "namespace": meta.namespace, "labels": labels, "annotations": over}
        await writes.create(ENDPOINTS, {"metadata": metadata, "subsets": subsets})
        return
    assert endpoints.metadata is not None
    before, capacity_note = endpoints.metadata.labels or {}, (endpoints.metadata.annotations or {}).get(OVER_CAPACITY)
    desired = msgspec.convert({"subsets": subsets}, Endpoints).subsets
    if (endpoints.subsets or []) == (desired or []) and before == labels and capacity_note == over.get(OVER_CAPACITY):
        return
    # A delayed write must fail if the object has changed: its addresses would be those of deleted pods.
    change = {"uid": endpoints.metadata.uid, "resourceVersion": endpoints.metadata.resourceVersion}
    change |= {"labels": dict.fromkeys(before) | labels, "annotations": {OVER_CAPACITY: over.get(OVER_CAPACITY)}}
    patch = {"metadata": change, "subsets": subsets or None}
    await writes.patch(ENDPOINTS, meta.name or "", patch, namespace=meta.namespace or "")
