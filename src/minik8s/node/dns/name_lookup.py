"""Looks up DNS names in the cluster's Services, EndpointSlices, Namespaces and Pods. Pure.

    web.shop.svc               the cluster IPs of the Service `web`, or its ready endpoints if it is headless
    web-0.web.shop.svc         its endpoint with the hostname `web-0`
    _http._tcp.web.shop.svc    its port `http`
    10-244-0-5.shop.pod        the address 10.244.0.5

There is no table of records to keep up to date. Each query that is not cached reads the informers' copies of the
objects, so a change of an object only updates their indexes.
"""

import ipaddress
from collections.abc import Iterable, Iterator
from typing import Literal, NamedTuple

import msgspec

from minik8s.api.core_v1 import Namespace, Pod, Service
from minik8s.api.discovery_v1 import Endpoint, EndpointSlice
from minik8s.client.informer import Store
from minik8s.kit.net.canonical_address import canonical_address
from minik8s.node.dns.name_parsing import ParsedClusterName, address_from_dashed_name

PodsMode = Literal["disabled", "insecure", "verified"]
"""Which names of pod addresses are resolved: none; all of them; only those of existing pods in the namespace."""

SERVICE_NAME = "kubernetes.io/service-name"
_LABEL_BYTES_MAX = 63
_NO_PORT = 0


class DnsTarget(NamedTuple):
    """An address or name to which a DNS name resolves."""

    host: str  # an address, or the name of an ExternalName Service
    owner: str = ""  # the canonical name of the address, without the cluster's domain; empty if `host` is a name
    port: int = _NO_PORT


class ClusterNameIndex(msgspec.Struct, frozen=True):
    """The API objects from which DNS names are resolved. `pods` may be empty unless the mode is `verified`."""

    services: Store[Service]
    slices: Store[EndpointSlice]
    namespaces: Store[Namespace]
    pods: Store[Pod]
    pods_mode: PodsMode

    def __post_init__(self) -> None:
        self.services.add_index("address", _service_addresses)
        self.slices.add_index("service", _slice_service_keys)
        self.slices.add_index("address", _slice_addresses)
        self.pods.add_index("address", _pod_addresses)

    def find_targets(self, query: ParsedClusterName) -> list[DnsTarget] | None:
        """Returns the targets of a name, or None if the name does not exist.

        A name such as `shop.svc` exists without targets. A resolver would otherwise conclude that there are no names
        below it.
        """
        if not query.namespace:
            return []
        if query.namespace not in self.namespaces.items:
            return None
        if not query.name:
            return []
        if query.kind == "pod":
            return self._pod_targets(query)
        service = self.services.items.get(f"{query.namespace}/{query.name}")
        if service is None:
            return None
        targets = list(self._service_targets(query, service))
        return targets or None

    def names_of_address(self, address: str) -> list[str]:
        """Returns the names for a reverse lookup, without the cluster's domain.

        A cluster IP has the name of its Service. An endpoint has a name only if it is ready and has a hostname.
        """
        if services := self.services.by_index("address", address):
            return [_service_dns_name(services[0])]
        names: set[str] = set()
        for endpoint_slice in self.slices.by_index("address", address):
            for endpoint in _ready_endpoints(endpoint_slice):
                if endpoint.hostname and address in map(canonical_address, endpoint.addresses):
                    names.add(f"{endpoint.hostname}.{_slice_dns_name(endpoint_slice)}")
        return sorted(names)

    def _pod_targets(self, query: ParsedClusterName) -> list[DnsTarget] | None:
        address = address_from_dashed_name(query.name)
        if address is None or query.endpoint or query.port or self.pods_mode == "disabled":
            return None
        targets = [DnsTarget(address, f"{query.name}.{query.namespace}.pod")]
        if self.pods_mode == "insecure":
            return targets
        namespaces = {pod.metadata.namespace for pod in self.pods.by_index("address", address)}
        return targets if query.namespace in namespaces else None

    def _service_targets(self, query: ParsedClusterName, service: Service) -> Iterator[DnsTarget]:
        spec = service.spec
        if spec.type == "ExternalName":
            name = (spec.externalName or "").rstrip(".").lower()
            # Ports and endpoints of an external name are unknown, and an address is not a valid target.
            if not (query.endpoint or query.port) and _is_dns_name(name):
                yield DnsTarget(name)
        elif spec.clusterIP == "None" or query.endpoint:
            for endpoint_slice in self.slices.by_index("service", f"{query.namespace}/{query.name}"):
                yield from _endpoint_targets(query, endpoint_slice)
        else:
            yield from _cluster_ip_targets(query, service)


def _cluster_ip_targets(query: ParsedClusterName, service: Service) -> Iterator[DnsTarget]:
    for port in service.spec.ports or ():
        if _matches_port(query, port.name, port.protocol):
            for address in _service_addresses(service):
                yield DnsTarget(address, _service_dns_name(service), port.port)


def _endpoint_targets(query: ParsedClusterName, endpoint_slice: EndpointSlice) -> Iterator[DnsTarget]:
    """Yields the ready endpoints that a query asks for. One without a hostname is named after its address."""
    ports = _matching_port_numbers(query, endpoint_slice)
    for endpoint in _ready_endpoints(endpoint_slice):
        for address in map(canonical_address, endpoint.addresses):
            hostname = endpoint.hostname or address.replace(".", "-").replace(":", "-")
            if query.endpoint and query.endpoint != hostname:
                continue
            for port in ports:
                yield DnsTarget(address, f"{hostname}.{_slice_dns_name(endpoint_slice)}", port)


def _matching_port_numbers(query: ParsedClusterName, endpoint_slice: EndpointSlice) -> list[int]:
    if not endpoint_slice.ports:
        # A headless Service may have no ports, but its endpoints still have names.
        return [] if query.port else [_NO_PORT]
    return [port.port or _NO_PORT for port in endpoint_slice.ports if _matches_port(query, port.name, port.protocol)]


def _ready_endpoints(endpoint_slice: EndpointSlice) -> Iterator[Endpoint]:
    if endpoint_slice.addressType == "FQDN":  # Such endpoints have no IP addresses.
        return
    # Unknown readiness counts as ready. With publishNotReadyAddresses all endpoints are marked as ready.
    for endpoint in endpoint_slice.endpoints or ():
        if endpoint.conditions is None or endpoint.conditions.ready is not False:
            yield endpoint


def _matches_port(query: ParsedClusterName, name: str | None, protocol: str | None) -> bool:
    if not query.port:
        return True
    protocol = protocol or "TCP"
    return query.port == name and query.protocol == protocol.lower()


def _is_dns_name(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return all(0 < len(label) <= _LABEL_BYTES_MAX for label in text.split("."))
    return False


def _pod_addresses(pod: Pod) -> Iterable[str]:
    status = pod.status
    if status is None:
        return []
    if addresses := [pod_ip.ip for pod_ip in status.podIPs or () if pod_ip.ip]:
        return addresses
    return [status.podIP] if status.podIP else []


def _service_addresses(service: Service) -> Iterable[str]:
    addresses = service.spec.clusterIPs or [service.spec.clusterIP or ""]
    return [canonical_address(address) for address in addresses if address and address != "None"]


def _service_dns_name(service: Service) -> str:
    return f"{service.metadata.name}.{service.metadata.namespace}.svc"


def _slice_service_keys(endpoint_slice: EndpointSlice) -> Iterable[str]:
    """Returns the key of the Service that an EndpointSlice belongs to, if any, as a list for the index."""
    meta = endpoint_slice.metadata
    name = (meta.labels or {}).get(SERVICE_NAME)
    return [f"{meta.namespace}/{name}"] if name else []


def _slice_addresses(endpoint_slice: EndpointSlice) -> Iterable[str]:
    if not _slice_service_keys(endpoint_slice):
        return []
    addresses: list[str] = []
    for endpoint in endpoint_slice.endpoints or ():
        addresses += map(canonical_address, endpoint.addresses)
    return addresses


def _slice_dns_name(endpoint_slice: EndpointSlice) -> str:
    (service,) = _slice_service_keys(endpoint_slice)
    namespace, _, name = service.partition("/")
    return f"{name}.{namespace}.svc"
