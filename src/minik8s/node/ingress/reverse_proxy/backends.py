"""Finds the endpoints of the Services that Ingresses refer to. The proxy connects to them, not to the cluster IP. Pure.

As everywhere in Kubernetes, only ready endpoints are used; if there are none, terminating ones that still serve.
"""

from collections import defaultdict
from collections.abc import Iterable

import msgspec

from minik8s.api.core_v1 import Service, ServicePort
from minik8s.api.discovery_v1 import EndpointSlice
from minik8s.api.networking_v1 import IngressBackend
from minik8s.node.ingress.reverse_proxy.external_names import is_external_address

_SERVICE_NAME = "kubernetes.io/service-name"


class Endpoint(msgspec.Struct, frozen=True, order=True):
    """The address and port of a backend."""

    ip: str
    port: int
    is_name: bool = False  # `ip` is a DNS name outside of the cluster


class IngressBackends:
    """Finds the endpoints of backends in a snapshot of Services and EndpointSlices."""

    def __init__(self, services: Iterable[Service], slices: Iterable[EndpointSlice]) -> None:
        self._services = {_namespace_and_name(service): service for service in services}
        self._slices: dict[tuple[str, str], list[EndpointSlice]] = defaultdict(list)
        for each in slices:
            if each.metadata and (name := (each.metadata.labels or {}).get(_SERVICE_NAME)):
                self._slices[each.metadata.namespace or "", name].append(each)

    def find_endpoints(self, namespace: str, backend: IngressBackend, protocol: str = "TCP") -> tuple[Endpoint, ...]:
        """Returns the endpoints of a backend, possibly none. Raises LookupError if the backend is invalid."""
        if backend.service is None:
            raise LookupError("resource backends are not supported, only Services are")
        name, port = backend.service.name, backend.service.port
        service = self._services.get((namespace, name))
        if service is None or service.spec is None:
            raise LookupError(f'service "{namespace}/{name}" does not exist')
        port_id = (port and (port.name or port.number)) or ""
        is_external = service.spec.type == "ExternalName"
        for each in service.spec.ports or ():
            if port_id in (each.name, each.port) and (each.protocol or "TCP") == protocol:
                if is_external:
                    return self._external_name_endpoints(
                        service, each.targetPort if isinstance(each.targetPort, int) else each.port
                    )
                return _usable_endpoints(self._slices[namespace, name], each.name or "")
        # As with ingress-nginx, an ExternalName Service need not list its ports.
        if is_external and isinstance(port_id, int):
            return self._external_name_endpoints(service, port_id)
        raise LookupError(f'service "{namespace}/{name}" has no port {port_id}')

    def find_service_port(self, namespace: str, name: str, port: int, protocol: str = "TCP") -> ServicePort | None:
        """Returns a port of a Service; None if there is none."""
        service = self._services.get((namespace, name))
        ports = (service.spec.ports if service and service.spec else None) or ()
        return next((each for each in ports if each.port == port and (each.protocol or "TCP") == protocol), None)

    def _external_name_endpoints(self, service: Service, port: int) -> tuple[Endpoint, ...]:
        """Returns the target of an ExternalName Service: a name outside of the cluster, or another Service."""
        name = ((service.spec and service.spec.externalName) or "").rstrip(".").lower()
        other_service, _, domain = name.partition(".svc")
        if domain in ("", ".cluster.local") and other_service.count(".") == 1 and other_service != name:
            return self._cluster_endpoints(*other_service.split("."), port=port)
        try:
            is_allowed, is_name = is_external_address(name), False
        except ValueError:
            is_allowed, is_name = name.rpartition(".")[2] != "localhost", True
        if not is_allowed:
            raise LookupError(f'service "{"/".join(_namespace_and_name(service))}" points to this machine: {name}')
        return (Endpoint(name, port, is_name),)

    def _cluster_endpoints(self, name: str, namespace: str, *, port: int) -> tuple[Endpoint, ...]:
        service = self._services.get((namespace, name))
        for each in (service.spec.ports if service and service.spec else None) or ():
            if each.port == port:
                return _usable_endpoints(self._slices[namespace, name], each.name or "")
        raise LookupError(f'service "{namespace}/{name}" has no port {port}')


def _usable_endpoints(slices: list[EndpointSlice], port_name: str) -> tuple[Endpoint, ...]:
    ready: set[Endpoint] = set()
    ending: set[Endpoint] = set()
    for each in slices:
        numbers = [port.port for port in each.ports or () if (port.name or "") == port_name and port.port]
        for endpoint in each.endpoints or ():
            conditions = endpoint.conditions
            endpoints = {Endpoint(endpoint.addresses[0], number) for number in numbers}
            # Unknown readiness counts as ready, as the API defines it.
            if conditions is None or conditions.ready is not False:
                ready |= endpoints
            elif conditions.serving:
                ending |= endpoints
    # A pod with addresses of both IP families would count twice, and not every machine reaches IPv6.
    ipv4 = {endpoint for endpoint in ready or ending if ":" not in endpoint.ip}
    return tuple(sorted(ipv4 or ready or ending))


def _namespace_and_name(service: Service) -> tuple[str, str]:
    return service.metadata.namespace or "", service.metadata.name
