"""Selects the endpoints of a Service that a client's location may use. Pure; the rules are upstream's.

Ready endpoints are used; if there are none, terminating ones that still serve. With the traffic policy Local only those
on the location's own nodes are used. With the policy Cluster, topology hints may prefer near ones, if all endpoints
have hints.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence

import msgspec

from minik8s.api.discovery_v1 import EndpointSlice
from minik8s.kit.net.canonical_address import canonical_address
from minik8s.node.proxy.traffic_policy import LocalNodesAndZones, ProxyNodeSets

SERVICE_NAME = "kubernetes.io/service-name"


class ServiceEndpoint(msgspec.Struct, frozen=True, order=True):
    """The address and port of an endpoint."""

    ip: str
    port: int

    def __str__(self) -> str:
        return join_host_port(self.ip, self.port)


class SliceEndpoint(msgspec.Struct, frozen=True):
    """An endpoint with its conditions, node and hints from the EndpointSlice."""

    endpoint: ServiceEndpoint
    is_ready: bool
    is_ending: bool  # terminating, but still serving
    node: str
    for_nodes: frozenset[str]
    for_zones: frozenset[str]


def join_host_port(ip: str, port: int) -> str:
    """Returns address and port as in a URL, with brackets around an IPv6 address."""
    return f"[{ip}]:{port}" if ":" in ip else f"{ip}:{port}"


def slices_by_service(slices: Iterable[EndpointSlice]) -> Mapping[tuple[str, str], Sequence[EndpointSlice]]:
    """Returns the EndpointSlices of each Service, by (namespace, name).

    Slices with address type FQDN are skipped, as upstream.
    """
    slices_of: dict[tuple[str, str], list[EndpointSlice]] = defaultdict(list)
    for endpoint_slice in slices:
        meta = endpoint_slice.metadata
        if meta and endpoint_slice.addressType != "FQDN" and (name := (meta.labels or {}).get(SERVICE_NAME)):
            slices_of[meta.namespace or "", name].append(endpoint_slice)
    return slices_of


def endpoints_of_port(slices: Iterable[EndpointSlice], port_name: str, protocol: str) -> Sequence[SliceEndpoint]:
    """Returns all endpoints of one port of a Service."""
    return [
        candidate
        for endpoint_slice in slices
        for port in endpoint_slice.ports or ()
        if (port.name or "") == port_name and (port.protocol or "TCP") == protocol and port.port
        for candidate in _slice_endpoints(endpoint_slice, port.port)
    ]


def on_responsive_nodes(candidates: Sequence[SliceEndpoint], host: ProxyNodeSets) -> Sequence[SliceEndpoint]:
    """Returns the endpoints on nodes that respond.

    If none of them is ready, those on returning nodes are added, and then all others.
    """
    for away in (host.silent | host.returning, host.silent):
        left = [endpoint for endpoint in candidates if endpoint.node not in away]
        if any(endpoint.is_ready for endpoint in left):
            return left
    return candidates


def select_endpoints(
    candidates: Sequence[SliceEndpoint], place: LocalNodesAndZones, *, policy: str | None
) -> tuple[ServiceEndpoint, ...]:
    """Returns the endpoints for connections from `place`, sorted and without duplicates.

    `policy` is Local, or Cluster, the default.
    """
    if policy == "Local":
        candidates = [candidate for candidate in candidates if candidate.node in place.nodes]
    ready = [candidate for candidate in candidates if candidate.is_ready]
    if policy != "Local":
        ready = _filter_by_topology_hints(ready, place)
    return tuple(
        sorted({candidate.endpoint for candidate in ready or candidates if candidate.is_ready or candidate.is_ending})
    )


def _filter_by_topology_hints(ready: list[SliceEndpoint], place: LocalNodesAndZones) -> list[SliceEndpoint]:
    """Returns the endpoints whose hints match the location. Hints are used only if every endpoint has some, and any
    matches.
    """
    for is_hinted, is_meant in (
        (
            all(endpoint.for_nodes for endpoint in ready),
            [endpoint for endpoint in ready if endpoint.for_nodes & place.nodes],
        ),
        (
            all(endpoint.for_zones for endpoint in ready),
            [endpoint for endpoint in ready if endpoint.for_zones & place.zones],
        ),
    ):
        if is_hinted and is_meant:
            return is_meant
    return ready


def _slice_endpoints(endpoint_slice: EndpointSlice, port: int) -> Iterator[SliceEndpoint]:
    for endpoint in endpoint_slice.endpoints or ():
        conditions, hints = endpoint.conditions, endpoint.hints
        yield SliceEndpoint(
            # The API does not define a use for further addresses.
            ServiceEndpoint(canonical_address(endpoint.addresses[0]), port),
            # Unknown counts as true for ready and serving, as the API defines it.
            is_ready=conditions is None or conditions.ready is not False,
            is_ending=conditions is not None and bool(conditions.terminating) and conditions.serving is not False,
            node=endpoint.nodeName or "",
            for_nodes=frozenset(node.name for node in (hints and hints.forNodes) or ()),
            for_zones=frozenset(zone.name for zone in (hints and hints.forZones) or ()),
        )
