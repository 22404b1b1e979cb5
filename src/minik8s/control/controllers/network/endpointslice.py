"""The EndpointSlice controller: writes the addresses of a Service's pods to EndpointSlices, at most 100 in each.

`plan_slices` keeps endpoints in their slice, fills free places, and only then adds slices, so that a change of one pod
patches one slice. The name of a slice is derived from the Service, its ports and a number, so that a repeated create
finds the existing slice.
"""

import hashlib
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import msgspec

from minik8s.api.conditions import is_ready
from minik8s.api.core_v1 import SERVICES, Pod, Service
from minik8s.api.discovery_v1 import ENDPOINTSLICES, EndpointSlice
from minik8s.api.documents import Document
from minik8s.api.errors import StatusError
from minik8s.api.meta_v1 import controller_of, document_of, is_terminating, key_of
from minik8s.api.pod_phases import has_ended
from minik8s.client.compact_nodes import COMPACT_NODES
from minik8s.client.compact_pods import COMPACT_PODS
from minik8s.client.controller import Writes
from minik8s.client.events import NORMAL, WARNING
from minik8s.client.victims import Victim
from minik8s.control.controllers.network.endpoint_hints import (
    ZONE,
    SliceEndpoints,
    cpu_shares_by_zone,
    set_proportional_hints,
    set_same_locality_hints,
    wants_topology_hints,
)
from minik8s.control.controllers.network.service_selectors import (
    can_change_endpoints,
    index_selectors,
    keys_of_services,
    selected_pods,
)
from minik8s.control.controllers.network.trigger_times import TRIGGER_TIME, TriggerTimeTracker
from minik8s.control.controllers.network.unchanged_slices import UnchangedSliceCache
from minik8s.control.controllers.shared import pod_states as pod_rules
from minik8s.control.controllers.shared.context import Context, Watch
from minik8s.control.controllers.shared.controller_refs import owner_reference
from minik8s.control.controllers.shared.live_checks import is_cache_current
from minik8s.control.controllers.shared.reconcile_pacing import ReconcilePacing, compute_in_thread_if_large
from minik8s.control.controllers.shared.selector_indexes import LabelIndex

SERVICE_NAME = "kubernetes.io/service-name"
MANAGED_BY = "endpointslice.kubernetes.io/managed-by"
MANAGER = "endpointslice-controller.k8s.io"
HEADLESS = "service.kubernetes.io/headless"
ENDPOINTS_MAX = 100

_COMPONENT = "endpoint-slice-controller"
_NODE_S = 1.0  # until a pod whose node is unknown is checked again
_SETTLED_PER_COMPARED = 20  # so many pods of settled slices take as long as one that is compared

_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"


@dataclass(slots=True)
class EndpointSlicePlan:
    """The EndpointSlices to create, patch and delete for one Service."""

    create: list[Document] = field(default_factory=list)
    patch: list[tuple[EndpointSlice, Document]] = field(default_factory=list)
    delete: list[EndpointSlice] = field(default_factory=list)
    # Why topology-aware hints are impossible, by IP family, if the Service asks for them. "": they are possible.
    unshared: dict[str, str] = field(default_factory=dict)


@dataclass(slots=True)
class _PlannedSlice(SliceEndpoints):
    """The planned content of one EndpointSlice."""

    slice: EndpointSlice | None = None  # None: the slice has to be created
    new: Document = field(default_factory=dict)  # a new slice, or what a reused one becomes


def plan_slices(
    service: Service,
    pods: Iterable[Pod],
    slices: Sequence[EndpointSlice],
    zones: Mapping[str, str] | None = None,
    processors: Mapping[str, float] | None = None,
    *,
    taken: Collection[str] = (),
) -> EndpointSlicePlan:
    """Decides which slices to create, patch and delete.

    `pods` are the pods that the Service selects, and `slices` its existing slices that this controller manages. `zones`
    maps nodes to zones, and `processors` zones to their share of the cluster's CPUs. `taken` has the names of
    further slices, whose pods are not given.
    """
    slice_plan = EndpointSlicePlan()
    pods = sorted(pods, key=lambda pod: pod.metadata.name)
    families = ip_families_of(service)
    for family in families:
        own = [slice_ for slice_ in slices if slice_.addressType == family]
        _plan_ip_family(slice_plan, service, family, pods, own, zones or {}, processors or {}, taken)
    slice_plan.delete += [slice_ for slice_ in slices if slice_.addressType not in families]
    return slice_plan


def _plan_ip_family(
    slice_plan: EndpointSlicePlan,
    service: Service,
    family: str,
    pods: Sequence[Pod],
    slices: Sequence[EndpointSlice],
    zones: Mapping[str, str],
    processors: Mapping[str, float],
    taken: Collection[str],
) -> None:
    """Adds the writes to the plan for the slices of one IP family."""
    groups: dict[str, tuple[list[Document], dict[str, Document]]] = {}
    for pod in pods:
        endpoint = endpoint_of(service, pod, family)
        if endpoint is not None:
            if zone := zones.get(endpoint.get("nodeName", "")):
                endpoint["zone"] = zone
            # A named port can have different numbers in different pods, but a slice has one set of ports.
            ports = ports_of(service, pod)
            group = groups.setdefault(canonical_json(ports), (ports, {}))
            group[1][pod.metadata.uid] = endpoint
    if not groups:
        # As upstream, a Service without pods has one empty slice, which shows that it was processed.
        groups[canonical_json([])] = ([], {})
    places: list[_PlannedSlice] = []
    unused: list[EndpointSlice] = []
    taken = {*taken, *(slice_.metadata.name for slice_ in slices)}
    left = sorted(slices, key=lambda slice_: slice_.metadata.name)
    for ports, endpoints in groups.values():
        same_ports = [
            slice_ for slice_ in left if canonical_json(document_of(slice_.ports or [])) == canonical_json(ports)
        ]
        names = {slice_.metadata.name for slice_ in same_ports}
        left = [slice_ for slice_ in left if slice_.metadata.name not in names]
        places += _distribute_endpoints(service, family, ports, endpoints, same_ports, taken)
        kept = {place.slice.metadata.name for place in places if place.slice}
        unused += [slice_ for slice_ in same_ports if slice_.metadata.name not in kept]
    unused += left
    # As upstream, a slice is reused instead of replaced, so that clients never see the old one beside the new one.
    for place in places:
        if place.slice is None and unused:
            place.slice = unused.pop()
    slice_plan.delete += unused
    if wants_topology_hints(service):
        slice_plan.unshared[family] = set_proportional_hints(places, processors)
    else:
        set_same_locality_hints(places, service.spec.trafficDistribution)
    _plan_slice_writes(slice_plan, places, _slice_labels(service))


def ip_families_of(service: Service) -> list[str]:
    """Returns the IP families of a Service, with the primary one first."""
    return service.spec.ipFamilies or ["IPv6" if ":" in (service.spec.clusterIP or "") else "IPv4"]


def endpoint_of(service: Service, pod: Pod, family: str = "IPv4") -> Document | None:
    """Returns the endpoint for a pod of the Service; None if the pod has no address of the IP family or has
    finished."""
    status, meta, spec = pod.status, pod.metadata, pod.spec
    if status is None or has_ended(pod):
        return None
    addresses = [address for address in pod_rules.pod_ips(pod) if (":" in address) == (family == "IPv6")]
    if not addresses:
        return None
    serving = is_ready(pod)
    terminating = is_terminating(pod)
    endpoint: Document = {
        "addresses": addresses[:1],
        "conditions": {
            "ready": bool(service.spec.publishNotReadyAddresses) or (serving and not terminating),
            "serving": serving,
            "terminating": terminating,
        },
        "targetRef": {"kind": "Pod", "namespace": meta.namespace, "name": meta.name, "uid": meta.uid},
    }
    if spec.nodeName:
        endpoint["nodeName"] = spec.nodeName
    # As upstream: the pod gets a DNS name below the Service's, with which members of a StatefulSet find each other.
    if spec.hostname and spec.subdomain == service.metadata.name:
        endpoint["hostname"] = spec.hostname
    return endpoint


def ports_of(service: Service, pod: Pod) -> list[Document]:
    """Returns the Service's ports with the numbers of the pod's containers.

    Named ports that no container has are left out.
    """
    ports = []
    for port in service.spec.ports or ():
        protocol = port.protocol or "TCP"
        target = port.targetPort if port.targetPort not in (None, "", 0) else port.port
        number = target if isinstance(target, int) else _container_port(pod, target, protocol)
        if number is not None:
            document: Document = {"name": port.name or "", "protocol": protocol, "port": number}
            if port.appProtocol:
                document["appProtocol"] = port.appProtocol
            ports.append(document)
    return ports


class EndpointSliceController:
    """Maintains the EndpointSlices of Services that have a selector. Keys are Services."""

    name = "endpointslice"

    def __init__(self, context: Context) -> None:
        self._client = context.client
        self._events = context.events
        # Services whose endpoints have topology-aware hints, with the IP family of the endpoints.
        self._shared: set[tuple[str, str]] = set()
        self._settled: dict[str, UnchangedSliceCache] = {}  # of Services with several slices
        self._services = context.informer(SERVICES)
        self._pods = LabelIndex(context.informer(COMPACT_PODS))
        self._slices = context.informer(ENDPOINTSLICES)
        self._nodes = context.informer(COMPACT_NODES)
        index_selectors(self._services)
        self._trigger_times = TriggerTimeTracker(self._services, context.informer(COMPACT_PODS))
        self._services.add_index("auto", lambda service: ["auto"] if wants_topology_hints(service) else [])
        self._pacing = ReconcilePacing(context.clock, pause_per_object_s=250e-6)
        self._slices.add_index("service", _service_keys)

    def watches(self) -> Iterable[Watch]:
        return (
            Watch(SERVICES, lambda service: [key_of(service)]),
            Watch(COMPACT_PODS, partial(keys_of_services, self._services), can_change_endpoints),
            Watch(ENDPOINTSLICES, _service_keys),
            Watch(COMPACT_NODES, lambda node: [key_of(service) for service in self._services.by_index("auto", "auto")]),
        )

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        service = self._services.get(key)
        slices = self._slices.by_index("service", key)
        if service is None:
            self._pacing.forget(key)
            self._settled.pop(key, None)
            self._shared = {shared for shared in self._shared if shared[0] != key}
            return None  # the garbage collector deletes its slices
        if not service.spec.selector or service.spec.type == "ExternalName":
            return None  # As upstream: users manage the addresses, and slices of an earlier selector stay.
        if left_s := self._pacing.pause_left_s(key):
            return left_s
        selected = selected_pods(self._pods, service)
        zones = {name: self._node_zone(name) or "" for name in {pod.spec.nodeName or "" for pod in selected}}
        # As upstream, pods of deleted nodes are left out: they may stay for long.
        nodes = self._nodes.items
        pods = [pod for pod in selected if pod.spec.nodeName in nodes or service.spec.publishNotReadyAddresses]
        trigger_time = self._trigger_times.take(service)
        slice_plan, compared = await self._plan_service_slices(key, service, pods, slices, zones)
        for family in ip_families_of(service):
            self._emit_hints_event(key, service, family, slice_plan.unshared.get(family, ""))
        try:
            await self._apply_plan(service, slice_plan, trigger_time, writes)
        except StatusError as error:
            if error.reason not in ("AlreadyExists", "Conflict"):  # These only say that the cache is behind.
                message = f"Error updating Endpoint Slices for Service {key}: {error.message}"
                self._events.event(service, WARNING, "FailedToUpdateEndpointSlices", message, component=_COMPONENT)
            raise
        self._pacing.start_pause(key, compared + len(selected) // _SETTLED_PER_COMPARED)
        return _NODE_S if len(pods) < len(selected) else None

    async def _plan_service_slices(
        self, key: str, service: Service, pods: list[Pod], slices: list[EndpointSlice], zones: Mapping[str, str]
    ) -> tuple[EndpointSlicePlan, int]:
        """Returns the plan, and the number of pods that it has compared with their endpoints."""
        settled, taken = self._settled.pop(key, None), {slice_.metadata.name for slice_ in slices}
        # As upstream, slices that are being deleted do not count, and those of an earlier Service are replaced.
        not_terminating = [slice_ for slice_ in slices if slice_.metadata.deletionTimestamp is None]
        slices = [slice_ for slice_ in not_terminating if _is_slice_of(slice_, service)]
        if len(slices) < 2 or wants_topology_hints(service) or len(ip_families_of(service)) > 1:
            settled = None
        else:
            if settled is None or settled.service is not service:
                settled = UnchangedSliceCache(service, endpoints_max=ENDPOINTS_MAX)
            pods, slices = settled.unsettled_pods_and_slices(pods, slices, zones)
        parts = cpu_shares_by_zone(self._nodes.items.values()) if wants_topology_hints(service) else {}
        slice_plan = await compute_in_thread_if_large(
            len(pods), partial(plan_slices, service, pods, slices, zones, parts, taken=taken)
        )
        if settled is not None:
            written = [*slice_plan.delete, *(slice_ for slice_, _ in slice_plan.patch)]
            settled.mark_settled(pods, slices, {slice_.metadata.name for slice_ in written})
            self._settled[key] = settled
        if service.metadata.deletionTimestamp is None:
            slice_plan.delete += [slice_ for slice_ in not_terminating if not _is_slice_of(slice_, service)]
        else:
            slice_plan.create.clear()  # The garbage collector may be deleting the slices.
        return slice_plan, len(pods)

    async def _apply_plan(
        self, service: Service, slice_plan: EndpointSlicePlan, trigger_time: str | None, writes: Writes
    ) -> None:
        # Create slices before removing endpoints from old ones: an address may appear twice, but is never missing.
        for document in slice_plan.create:
            if trigger_time:
                document["metadata"]["annotations"] = {TRIGGER_TIME: trigger_time}
            await writes.create(ENDPOINTSLICES, document)
        for slice_, patch in slice_plan.patch:
            patch["metadata"]["annotations"] = {TRIGGER_TIME: trigger_time}
            await writes.patch(ENDPOINTSLICES, slice_.metadata.name, patch, namespace=slice_.metadata.namespace)
        is_service_as_cached = partial(is_cache_current, self._client, SERVICES, key_of(service), service)
        for victim in await Victim.confirmed(ENDPOINTSLICES, slice_plan.delete, is_service_as_cached):
            await victim.delete(writes)

    def _emit_hints_event(self, key: str, service: Service, family: str, unshared: str) -> None:
        """Emits an event when topology-aware hints become enabled or disabled."""
        was_shared, is_shared = (key, family) in self._shared, wants_topology_hints(service) and not unshared
        if is_shared and not was_shared:
            self._shared.add((key, family))
            type_, reason, message = NORMAL, "TopologyAwareHintsEnabled", "Topology Aware Hints has been enabled"
        elif unshared or (was_shared and not is_shared):
            self._shared.discard((key, family))
            type_, reason = WARNING, "TopologyAwareHintsDisabled"
            message = unshared or "Topology Aware Hints has been disabled"
        else:
            return
        self._events.event(service, type_, reason, f"{message}, addressType: {family}", component=_COMPONENT)

    def _node_zone(self, name: str | None) -> str | None:
        node = self._nodes.get(name) if name else None
        return (node.metadata.labels or {}).get(ZONE) if node else None


def _distribute_endpoints(
    service: Service,
    family: str,
    ports: list[Document],
    endpoints: dict[str, Document],
    slices: Sequence[EndpointSlice],
    taken: Collection[str],
) -> list[_PlannedSlice]:
    """Distributes the endpoints of one set of ports over slices. Slices that are not in the result are deleted."""
    unplaced = dict(endpoints)
    kept: list[list[Document]] = []
    for slice_ in slices:
        uids = [ref.uid for endpoint in slice_.endpoints or () if (ref := endpoint.targetRef)]
        kept.append([unplaced.pop(uid) for uid in uids if uid in unplaced][:ENDPOINTS_MAX])
    waiting = list(unplaced.values())
    for members in kept:
        free = ENDPOINTS_MAX - len(members)
        members += waiting[:free]
        del waiting[:free]
    places = []
    number = 0
    while waiting or (not endpoints and not kept):
        name = _slice_name(service, family, ports, number)
        number += 1
        if name in taken:
            continue
        places.append(_PlannedSlice(waiting[:ENDPOINTS_MAX], new=_slice_document(service, name, family, ports)))
        del waiting[:ENDPOINTS_MAX]
        if not endpoints:
            break
    # Keep one empty slice only if there are no others.
    spare = len(slices) > 1 or bool(places)
    for slice_, members in zip(slices, kept, strict=True):
        if members or not spare:
            before = msgspec.to_builtins(slice_.endpoints or [])
            is_same = canonical_json(members) == canonical_json([_without_hints(endpoint) for endpoint in before])
            places.append(_PlannedSlice(members, before if is_same else None, slice_))
    return places


def _plan_slice_writes(slice_plan: EndpointSlicePlan, places: Iterable[_PlannedSlice], labels: dict[str, str]) -> None:
    """Adds the writes to the plan that turn the existing slices into the planned ones."""
    for place in places:
        slice_, members = place.slice, place.endpoints
        if slice_ is None:
            slice_plan.create.append(place.new | {"endpoints": members})
            continue
        before = slice_.metadata.labels or {}
        is_same = canonical_json(members) == canonical_json(msgspec.to_builtins(slice_.endpoints or []))
        if place.new or not is_same or before != labels:
            meta = {"uid": slice_.metadata.uid} | (
                {"labels": dict.fromkeys(before) | labels} if before != labels else {}
            )
            ports = {"ports": place.new["ports"]} if place.new else {}
            slice_plan.patch.append((slice_, {"metadata": meta, "endpoints": members} | ports))


def _without_hints(endpoint: Document) -> Document:
    return {name: value for name, value in endpoint.items() if name != "hints"}


def _slice_document(service: Service, name: str, family: str, ports: list[Document]) -> Document:
    return {
        "metadata": {
            "name": name,
            "namespace": service.metadata.namespace,
            "labels": _slice_labels(service),
            "ownerReferences": [owner_reference(service, SERVICES)],
        },
        "addressType": family,
        "ports": ports,
    }


def _slice_labels(service: Service) -> dict[str, str]:
    """Returns the labels of a slice: those of the Service, its name and the managing controller."""
    return inherited_labels(service) | {SERVICE_NAME: service.metadata.name, MANAGED_BY: MANAGER}


def inherited_labels(service: Service) -> dict[str, str]:
    """Returns the labels that Endpoints and slices copy from their Service, and the label for headless Services."""
    labels = {key: value for key, value in (service.metadata.labels or {}).items() if key != HEADLESS}
    return labels | ({HEADLESS: ""} if service.spec.clusterIP in (None, "", "None") else {})


def _slice_name(service: Service, family: str, ports: list[Document], number: int) -> str:
    source = f"{service.metadata.uid} {canonical_json(ports)} {number}"
    if family != "IPv4":
        source += f" {family}"
    value = int.from_bytes(hashlib.sha256(source.encode()).digest()[:8], "big")
    letters = ""
    for _ in range(5):
        value, letter = divmod(value, len(_ALPHABET))
        letters += _ALPHABET[letter]
    return f"{service.metadata.name[:57]}-{letters}"


def _is_slice_of(slice_: EndpointSlice, service: Service) -> bool:
    controller = controller_of(slice_)
    return controller is not None and controller.uid == service.metadata.uid


def _service_keys(slice_: EndpointSlice) -> list[str]:
    """Returns the Service of a slice that this controller manages; nothing for slices of other managers."""
    labels = slice_.metadata.labels or {}
    if labels.get(MANAGED_BY) != MANAGER or not labels.get(SERVICE_NAME):
        return []
    return [f"{slice_.metadata.namespace}/{labels[SERVICE_NAME]}"]


def _container_port(pod: Pod, name: str, protocol: str) -> int | None:
    sidecars = (container for container in pod.spec.initContainers or () if container.restartPolicy == "Always")
    for container in (*pod.spec.containers, *sidecars):
        for port in container.ports or ():
            if port.name == name and (port.protocol or "TCP") == protocol:
                return port.containerPort
    return None


def canonical_json(documents: Any) -> str:
    """Returns the same text for equal content, whatever the order of fields. For comparing and grouping."""
    return msgspec.json.encode(documents, order="sorted").decode()
