"""Allocates cluster IP addresses and node ports for Services, as the last mutating step of admission.

Addresses are chosen at random from the ServiceCIDRs. No list of used addresses is read: the transaction that writes the
Service also creates a key for each address (`Resource.claims`). If a key exists already, the write is repeated with
another address. So API servers need no coordination, and an address is released with its Service.
"""

from collections.abc import Iterable
from functools import partial
from ipaddress import ip_address
from random import Random
from typing import Any

from minik8s.api import errors
from minik8s.api.errors import Cause, StatusError
from minik8s.api.validation_causes import validate_until_cause_limit
from minik8s.control.apiserver.bodies.background_processing import run_in_thread_if_large
from minik8s.control.apiserver.bodies.validation_causes import invalid
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionPlugin
from minik8s.control.apiserver.resource import Document
from minik8s.control.apiserver.resources.servicecidr import is_allocatable_address, service_networks
from minik8s.control.apiserver.rules.clusterips import (
    FAMILIES,
    addresses_to_allocate,
    default_ip_families,
)
from minik8s.control.apiserver.rules.servicespec import needs_health_check_node_port, wants_node_ports
from minik8s.control.apiserver.rules.serviceupdate import fill_cluster_ips_from_cluster_ip
from minik8s.kit.net.ip_ranges import Network, parse_ranges

NODE_PORTS = range(30000, 32768)
_ADDRESSES_MIN = 4  # Smaller ServiceCIDRs have no address that is not reserved.
_WITH_NODE_PORTS = ("NodePort", "LoadBalancer")


class ServiceAddressAllocator(AdmissionPlugin):
    """Allocates the cluster IP, IP families and node ports of a Service, and checks those that the client chose."""

    on_create = on_update = ("services",)

    def __init__(self, *, service_cidr: str, random: Random, node_ports: range = NODE_PORTS) -> None:
        """`service_cidr` is one range, or two of different IP families, separated by a comma."""
        self._networks = {FAMILIES[network.version == 6]: network for network in parse_ranges(service_cidr)}
        self._random = random
        self._node_ports = node_ports

    async def mutate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Runs on create and update. Raises StatusError Invalid for conflicting fields and for values out of range."""
        old = attributes.old
        spec, before = document["spec"], (old or {}).get("spec", {})
        fill_cluster_ips_from_cluster_ip(document, old)  # A webhook may have set only clusterIP.
        settle = partial(default_ip_families, document, old, tuple(self._networks))
        if causes := await run_in_thread_if_large(
            attributes.resource, attributes.size_bytes, partial(validate_until_cause_limit, settle)
        ):
            raise _invalid_service_error(attributes, causes)
        await self._allocate_cluster_ips(document, before, attributes)
        causes = self._allocate_node_ports_on_update(document, before) if old else self._fill_node_ports(document)
        if causes:
            raise _invalid_service_error(attributes, causes)
        if needs_health_check_node_port(document) and not (old and needs_health_check_node_port(old)):
            self._allocate_health_check_port(spec)

    async def _allocate_cluster_ips(self, service: Document, before: Document, attributes: AdmissionAttributes) -> None:
        """Sets the cluster IPs that the Service lacks, and checks those that an update adds."""
        new = addresses_to_allocate(service, before)
        if not new:
            return
        spec = service["spec"]
        cidrs = await attributes.reader.list("servicecidrs")
        addresses = list(spec.get("clusterIPs", ()))
        addresses += [""] * (len(spec["ipFamilies"]) - len(addresses))
        for index in new:
            networks = service_networks(cidrs, self._networks[spec["ipFamilies"][index]])
            if not addresses[index]:
                if not (large := [network for network in networks if network.num_addresses >= _ADDRESSES_MIN]):
                    why = f'failed to allocate a serviceIP for Service "{attributes.name}": range is full'
                    raise errors.internal(why)
                addresses[index] = self._pick_random_ip(self._random.choice(large))
            elif why := await self._cluster_ip_error(addresses[index], networks, attributes):
                why = f"failed to allocate IP {addresses[index]}: {why}"
                raise _invalid_service_error(attributes, [invalid("spec.clusterIPs", addresses, why)])
        spec["clusterIP"], spec["clusterIPs"] = addresses[0], addresses

    @staticmethod
    async def _cluster_ip_error(text: str, networks: Iterable[Network], attributes: AdmissionAttributes) -> str:
        """Returns why a Service cannot have the cluster IP that the client chose; "" if it can."""
        address = ip_address(text)
        if not any(is_allocatable_address(network, address) for network in networks):
            return "the provided network does not match the current range"
        if await attributes.reader.get("ipaddresses", "", str(address)):
            return "provided IP is already allocated"
        return ""

    def _pick_random_ip(self, network: Network) -> str:
        """Returns a random address of the network, except for the last one and the first ones.

        As upstream, the first addresses are reserved for clients that choose an address themselves.
        """
        size = network.num_addresses
        first = min(max(16, size // 16), 256) if size > 32 else 2
        return str(network[self._random.randrange(first, max(3, size - 1))])

    def _fill_node_ports(self, service: Document) -> list[Cause]:
        """Sets the node ports of a new Service. As upstream, ports with one number but different protocols share
        one.
        """
        spec = service["spec"]
        if spec["type"] not in _WITH_NODE_PORTS:
            return []
        ports, wants_all = spec.get("ports", []), wants_node_ports(service)
        requested = {port.get("port"): port["nodePort"] for port in reversed(ports) if port.get("nodePort")}
        assigned: dict[int, int] = {}  # by the port of the Service
        taken = _used_node_ports(spec)
        held: set[int] = set()
        for index, port in enumerate(ports):
            place = port.get("port", 0)
            if not port.get("nodePort"):
                if not wants_all:
                    continue
                port["nodePort"] = assigned.get(place) or requested.get(place) or self._allocate_node_port(taken)
            number = port["nodePort"]
            if number != assigned.get(place):
                if number in held or number not in self._node_ports:
                    return [self._unavailable_port_cause(f"spec.ports[{index}].nodePort", number)]
                held.add(number)
                assigned.setdefault(place, number)
        return []

    def _allocate_node_ports_on_update(self, service: Document, before: Document) -> list[Cause]:
        """Sets missing node ports in an update, and checks new ones. Existing ones are kept."""
        had, taken = {port.get("nodePort") for port in before.get("ports", ())}, _used_node_ports(service["spec"])
        for index, port in enumerate(service["spec"].get("ports", ())):
            number = port.get("nodePort", 0)
            if service["spec"]["type"] in _WITH_NODE_PORTS and number and number not in had:
                if number not in self._node_ports or number == before.get("healthCheckNodePort"):
                    return [self._unavailable_port_cause(f"spec.ports[{index}].nodePort", number)]
            elif not number and wants_node_ports(service):
                port["nodePort"] = self._allocate_node_port(taken)
        return []

    def _unavailable_port_cause(self, path: str, number: int) -> Cause:
        if number in self._node_ports:
            return invalid(path, number, "provided port is already allocated")
        return invalid(path, number, self._port_out_of_range_message())

    def _port_out_of_range_message(self) -> str:
        first, last = self._node_ports[0], self._node_ports[-1]
        return f"provided port is not in the valid range. The range of valid ports is {first}-{last}"

    def _allocate_health_check_port(self, spec: Document) -> None:
        number = spec.get("healthCheckNodePort", 0)
        if number and number not in self._node_ports:  # As upstream, an internal error instead of a validation error.
            raise errors.internal(
                f"failed to allocate requested HealthCheck NodePort {number}: {self._port_out_of_range_message()}"
            )
        spec["healthCheckNodePort"] = number or self._allocate_node_port(_used_node_ports(spec))

    def _allocate_node_port(self, taken: set[Any]) -> int:
        """Returns a random free node port, and adds it to `taken`."""
        while (free := self._random.choice(self._node_ports)) in taken and len(taken) <= len(self._node_ports):
            pass
        taken.add(free)
        return free


def _used_node_ports(spec: Document) -> set[Any]:
    """The node ports that the Service uses."""
    return {port.get("nodePort") for port in spec.get("ports", ())} | {spec.get("healthCheckNodePort")}


def _invalid_service_error(attributes: AdmissionAttributes, causes: list[Cause]) -> StatusError:
    return errors.invalid("Service", "", attributes.name, causes)
