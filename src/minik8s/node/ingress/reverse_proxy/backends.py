"""Finds the endpoints of the Services that Ingresses refer to. The proxy connects to them, not to the cluster IP. Pure.

`node/endpoints` chooses among them, as for the service proxy.
"""

from collections.abc import Iterable

import msgspec

from minik8s.api.core_v1 import Service, ServicePort
from minik8s.api.discovery_v1 import EndpointSlice
from minik8s.api.networking_v1 import IngressBackend
from minik8s.kit.net.machine_route import NO_MACHINE_ROUTE, MachineRoute
from minik8s.node.endpoints.choice import draining_endpoints, in_one_family, select_endpoints
from minik8s.node.endpoints.slices import ServiceEndpoint, endpoints_of_port, slices_by_service
from minik8s.node.ingress.http.source_address import SourceAddresses, source_address_for
from minik8s.node.ingress.reverse_proxy.external_names import is_external_address


class BackendEndpoints(msgspec.Struct, frozen=True):
    """The endpoints of a port of a Service."""

    name: str = ""
    """Identifies the port. Requests take turns among the endpoints with one name."""
    selected: tuple[ServiceEndpoint, ...] = ()
    """Those for new requests and connections."""
    draining: tuple[ServiceEndpoint, ...] = ()
    """Those that only keep their UDP flows."""


class IngressBackends:
    """Finds the endpoints of backends in a snapshot of Services and EndpointSlices."""

    def __init__(
        self,
        services: Iterable[Service],
        slices: Iterable[EndpointSlice],
        sources: SourceAddresses | None = None,
        machine: MachineRoute = NO_MACHINE_ROUTE,
    ) -> None:
        self._sources = sources or {}
        self._machine = machine
        self._services = {_namespace_and_name(service): service for service in services}
        self._slices = slices_by_service(slices)

    def resolve(self, namespace: str, backend: IngressBackend, protocol: str = "TCP") -> BackendEndpoints:
        """Returns the endpoints of a backend. Raises LookupError if it is invalid."""
        if backend.service is None:
            raise LookupError("resource backends are not supported, only Services are")
        name = backend.service.name
        port = backend.service.port
        service = self._services.get((namespace, name))
        if service is None:
            raise LookupError(f'service "{namespace}/{name}" does not exist')
        port_id = (port and (port.name or port.number)) or ""  # a name or a number
        is_external = service.spec.type == "ExternalName"
        for service_port in service.spec.ports or ():
            if port_id not in (service_port.name, service_port.port) or (service_port.protocol or "TCP") != protocol:
                continue
            if not is_external:
                return self._endpoints_of_port(namespace, name, service_port)
            number = service_port.targetPort if isinstance(service_port.targetPort, int) else service_port.port
            return self._external_name_endpoints(service, number, protocol)
        # As with ingress-nginx, an ExternalName Service need not list its ports.
        if is_external and isinstance(port_id, int):
            return self._external_name_endpoints(service, port_id, protocol)
        raise LookupError(f'service "{namespace}/{name}" has no port {port_id}')

    def find_service_port(self, namespace: str, name: str, port: int, protocol: str = "TCP") -> ServicePort | None:
        """Returns a port of a Service; None if there is none."""
        service = self._services.get((namespace, name))
        if service is None:
            return None
        for service_port in service.spec.ports or ():
            if service_port.port == port and (service_port.protocol or "TCP") == protocol:
                return service_port
        return None

    def _external_name_endpoints(self, service: Service, port: int, protocol: str) -> BackendEndpoints:
        """Returns the target of an ExternalName Service: the machine, another Service, or a name outside."""
        name = (service.spec.externalName or "").rstrip(".").lower()
        if self._machine.is_machine_name(name):
            return BackendEndpoints(f"{name}:{port}", (machine_endpoint(self._machine, port),))

        # The name of another Service is NAME.NAMESPACE.svc, with or without .cluster.local.
        other_service, marker, domain = name.partition(".svc")
        if marker and domain in ("", ".cluster.local") and other_service.count(".") == 1:
            other_name, namespace = other_service.split(".")
            if other_port := self.find_service_port(namespace, other_name, port, protocol):
                return self._endpoints_of_port(namespace, other_name, other_port)
            raise LookupError(f'service "{namespace}/{other_name}" has no port {port}')

        try:
            is_allowed = is_external_address(name)
            is_name = False
        except ValueError:  # It is no IP address, but a DNS name.
            _, _, top_level_domain = name.rpartition(".")
            is_allowed = top_level_domain != "localhost"
            is_name = True
        if not is_allowed:
            raise LookupError(f'service "{"/".join(_namespace_and_name(service))}" points to this machine: {name}')
        return BackendEndpoints(f"{name}:{port}", (ServiceEndpoint(name, port, is_name),))

    def _endpoints_of_port(self, namespace: str, name: str, port: ServicePort) -> BackendEndpoints:
        protocol = port.protocol or "TCP"
        slices = self._slices.get((namespace, name), ())
        candidates = in_one_family(endpoints_of_port(slices, port.name or "", protocol))
        selected = select_endpoints(candidates)
        draining = draining_endpoints(candidates, selected)
        return BackendEndpoints(
            name=f"{namespace}/{name}:{port.port}/{protocol}",
            selected=self._with_sources(selected),
            draining=self._with_sources(draining),
        )

    def _with_sources(self, endpoints: Iterable[ServiceEndpoint]) -> tuple[ServiceEndpoint, ...]:
        return tuple(
            msgspec.structs.replace(endpoint, source_ip=source_address_for(endpoint.ip, self._sources))
            for endpoint in endpoints
        )


def machine_endpoint(machine: MachineRoute, port: int) -> ServiceEndpoint:
    """Returns a port of the machine at the address that pods use, so that an Ingress reaches only what they reach."""
    # On loopback, the kernel would choose the source 127.0.0.1, whose clients many servers trust.
    source_ip = machine.ip if machine.ip.startswith("127.") else ""
    return ServiceEndpoint(machine.ip, port, source_ip=source_ip)


def _namespace_and_name(service: Service) -> tuple[str, str]:
    return service.metadata.namespace, service.metadata.name
