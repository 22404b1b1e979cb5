"""Allocates cluster IP addresses and node ports for Services, after mutating admission.

Addresses are chosen at random from the ServiceCIDRs. No list of used addresses is read: the transaction that writes the
Service also creates a key for each address (`Resource.claims`). If a key exists already, admission runs again, and
knows which addresses are taken. So API servers need no coordination, and an address is released with its Service.
"""

from collections.abc import Callable, Iterable
from functools import partial
from ipaddress import IPv4Address, IPv6Address, ip_address
from itertools import chain
from random import Random

from minik8s.api import errors
from minik8s.api.documents import Document
from minik8s.api.errors import Cause, StatusError
from minik8s.api.validation_causes import invalid, validate_until_cause_limit
from minik8s.control.apiserver.bodies.background_processing import run_in_thread_if_large
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionPlugin
from minik8s.control.apiserver.resources.servicecidr import is_allocatable_address, service_networks
from minik8s.control.apiserver.rules.clusterips import (
    addresses_to_allocate,
    default_ip_families,
)
from minik8s.control.apiserver.rules.servicespec import needs_health_check_node_port, wants_node_ports
from minik8s.kit.net.ip_ranges import Network, parse_ranges

NODE_PORTS = range(30000, 32768)
_LOWER_BAND_MIN = 16  # The least size of a lower band: see `_split_into_bands`.
_TYPES_WITH_NODE_PORTS = ("NodePort", "LoadBalancer")


class ServiceAddressAllocator(AdmissionPlugin):
    """Allocates the cluster IP, IP families and node ports of a Service, and checks those that the client chose."""

    on_create = on_update = ("services",)

    def __init__(self, *, service_cidr: str, random: Random, node_ports: range = NODE_PORTS) -> None:
        """`service_cidr` is one range, or two of different IP families, separated by a comma."""
        networks = parse_ranges(service_cidr)
        self._networks = {f"IPv{network.version}": network for network in networks}  # by IP family
        # The first address of the first range belongs to the Service `kubernetes`, even while that is missing.
        self._kubernetes_service_ip = networks[0].network_address + 1
        self._random = random
        self._node_ports = node_ports

    async def prepare(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Runs on create and update. Raises StatusError Invalid for conflicting fields and for values out of range."""
        old_spec = attributes.old.get("spec", {}) if attributes.old else {}
        await self._set_ip_families(document, attributes)
        await self._allocate_cluster_ips(document, old_spec, attributes)
        self._allocate_node_ports(document, old_spec, attributes)

    async def _set_ip_families(self, service: Document, attributes: AdmissionAttributes) -> None:
        set_ip_families = partial(default_ip_families, service, attributes.old, tuple(self._networks))
        with_cause_limit = partial(validate_until_cause_limit, set_ip_families)
        causes = await run_in_thread_if_large(attributes.resource, attributes.size_bytes, with_cause_limit)
        if causes:
            raise _invalid_service_error(attributes, causes)

    async def _allocate_cluster_ips(
        self, service: Document, old_spec: Document, attributes: AdmissionAttributes
    ) -> None:
        """Sets the cluster IPs that the Service lacks, and checks those that an update adds."""
        indices = addresses_to_allocate(service, old_spec)
        if not indices:
            return
        spec = service["spec"]
        cidrs = await attributes.reader.list("servicecidrs")
        addresses = list(spec.get("clusterIPs", ()))
        families = spec["ipFamilies"]
        addresses += [""] * (len(families) - len(addresses))  # The Service needs one address of each family.
        for index in indices:
            default_network = self._networks[families[index]]
            networks = service_networks(cidrs, default_network)
            if not addresses[index]:
                addresses[index] = self._pick_free_ip(networks, attributes)
                continue
            reason = await self._cluster_ip_error(addresses[index], networks, attributes)
            if reason:
                message = f"failed to allocate IP {addresses[index]}: {reason}"
                raise _invalid_service_error(attributes, [invalid("spec.clusterIPs", addresses, message)])
        spec["clusterIP"] = addresses[0]
        spec["clusterIPs"] = addresses

    @staticmethod
    async def _cluster_ip_error(text: str, networks: Iterable[Network], attributes: AdmissionAttributes) -> str:
        """Returns why a Service cannot have the cluster IP that the client chose; "" if it can."""
        address = ip_address(text)
        if not any(is_allocatable_address(network, address) for network in networks):
            return "the provided network does not match the current range"
        if await attributes.reader.get("ipaddresses", "", str(address)):
            return "provided IP is already allocated"
        return ""

    def _pick_free_ip(self, networks: list[Network], attributes: AdmissionAttributes) -> str:
        """Returns a random address that is not known to be taken. Raises StatusError InternalError."""
        shuffled_networks = self._random.sample(networks, len(networks))
        for network in shuffled_networks:
            address_type = type(network.network_address)
            bands = _split_into_bands(_host_numbers(network), lower_divisor=16, lower_size_max=256)
            is_taken = partial(self._is_ip_taken, address_type, attributes.taken_values)
            number = self._pick_free_number(bands, is_taken)
            if number is not None:
                return str(address_type(number))
        raise errors.internal(f'failed to allocate a serviceIP for Service "{attributes.name}": range is full')

    def _is_ip_taken(self, address_type: type[IPv4Address | IPv6Address], taken: frozenset[str], number: int) -> bool:
        address = address_type(number)
        return address == self._kubernetes_service_ip or f"serviceips/{address}" in taken

    def _pick_free_number(self, bands: Iterable[range], is_taken: Callable[[int], bool]) -> int | None:
        """Returns a free number of the first band that has one.

        The search begins at a random number, so that simultaneous requests rarely pick the same one.
        """
        for band in bands:
            if not band:
                continue
            first = self._random.randrange(band.start, band.stop)
            for number in chain(range(first, band.stop), range(band.start, first)):
                if not is_taken(number):
                    return number
        return None

    def _allocate_node_ports(self, service: Document, old_spec: Document, attributes: AdmissionAttributes) -> None:
        """Sets the node ports that the Service lacks, including the one for the health checks of a load balancer."""
        old = attributes.old
        taken = _used_node_ports(service["spec"]) | _taken_node_ports(attributes)
        if old:
            causes = self._allocate_node_ports_on_update(service, old_spec, taken)
        else:
            causes = self._allocate_node_ports_on_create(service, taken)
        if causes:
            raise _invalid_service_error(attributes, causes)
        had_health_check_port = old and needs_health_check_node_port(old)
        if needs_health_check_node_port(service) and not had_health_check_port:
            self._allocate_health_check_port(service["spec"], taken)

    def _allocate_node_ports_on_create(self, service: Document, taken: set[int]) -> list[Cause]:
        """Sets missing node ports. As upstream, ports with one number but different protocols share a node port."""
        spec = service["spec"]
        if spec["type"] not in _TYPES_WITH_NODE_PORTS:
            return []
        ports = spec.get("ports", [])
        requested_node_ports = _requested_node_ports(ports)
        first_node_ports: dict[int, int] = {}  # port of the Service → its first node port
        allocated: set[int] = set()
        for index, port in enumerate(ports):
            service_port = port.get("port", 0)
            if not port.get("nodePort") and wants_node_ports(service):
                shared = first_node_ports.get(service_port) or requested_node_ports.get(service_port)
                port["nodePort"] = shared or self._allocate_node_port(taken)
            node_port = port.get("nodePort")
            if not node_port or node_port == first_node_ports.get(service_port):
                continue  # A shared node port was checked at its first use.
            if node_port in allocated or node_port not in self._node_ports:
                return [self._unavailable_port_cause(index, node_port)]
            allocated.add(node_port)
            first_node_ports.setdefault(service_port, node_port)
        return []

    def _allocate_node_ports_on_update(self, service: Document, old_spec: Document, taken: set[int]) -> list[Cause]:
        """Sets missing node ports in an update, and checks new ones. Existing ones are kept."""
        spec = service["spec"]
        old_node_ports = {port.get("nodePort") for port in old_spec.get("ports", ())}
        for index, port in enumerate(spec.get("ports", ())):
            node_port = port.get("nodePort", 0)
            if not node_port:
                if wants_node_ports(service):
                    port["nodePort"] = self._allocate_node_port(taken)
                continue
            is_new = spec["type"] in _TYPES_WITH_NODE_PORTS and node_port not in old_node_ports
            is_available = node_port in self._node_ports and node_port != old_spec.get("healthCheckNodePort")
            if is_new and not is_available:
                return [self._unavailable_port_cause(index, node_port)]
        return []

    def _unavailable_port_cause(self, index: int, number: int) -> Cause:
        return invalid(f"spec.ports[{index}].nodePort", number, self._unavailable_port_reason(number))

    def _unavailable_port_reason(self, number: int) -> str:
        if number in self._node_ports:
            return "provided port is already allocated"
        first = self._node_ports[0]
        last = self._node_ports[-1]
        return f"provided port is not in the valid range. The range of valid ports is {first}-{last}"

    def _allocate_health_check_port(self, spec: Document, taken: set[int]) -> None:
        number = spec.get("healthCheckNodePort", 0)
        is_own_node_port = any(port.get("nodePort") == number for port in spec.get("ports", ()))
        if number and (is_own_node_port or number not in self._node_ports):
            # As upstream, this is an internal error instead of a validation error.
            raise errors.internal(
                f"failed to allocate requested HealthCheck NodePort {number}: {self._unavailable_port_reason(number)}"
            )
        spec["healthCheckNodePort"] = number or self._allocate_node_port(taken)

    def _allocate_node_port(self, taken: set[int]) -> int:
        """Returns a random free node port, and adds it to `taken`. Raises StatusError InternalError."""
        bands = _split_into_bands(self._node_ports, lower_divisor=32, lower_size_max=128)
        number = self._pick_free_number(bands, lambda port: port in taken)
        if number is None:
            raise errors.internal("failed to allocate a nodePort: range is full")
        taken.add(number)
        return number


def _host_numbers(network: Network) -> range:
    """Returns the addresses that a Service can have, as numbers: all but the first, and for IPv4 the last one."""
    last = int(network[-1])
    return range(int(network[0]) + 1, last if network.version == 4 else last + 1)


def _split_into_bands(numbers: range, *, lower_divisor: int, lower_size_max: int) -> tuple[range, range]:
    """Returns the upper and the lower band of a range.

    As upstream, the lower band is left to clients that choose a value themselves, until the upper one is full. Its size
    is that of the range divided by `lower_divisor`, within limits. A very small range has none.
    """
    size = numbers.stop - numbers.start  # `len` would overflow for a range of IPv6.
    lower_size = 0
    if size > _LOWER_BAND_MIN:
        lower_size = max(_LOWER_BAND_MIN, size // lower_divisor)
        lower_size = min(lower_size, lower_size_max)
    return numbers[lower_size:], numbers[:lower_size]


def _requested_node_ports(ports: Iterable[Document]) -> dict[int | None, int]:
    """Returns the first node port that the client has chosen for each port of a Service."""
    requested: dict[int | None, int] = {}
    for port in ports:
        if node_port := port.get("nodePort"):
            requested.setdefault(port.get("port"), node_port)
    return requested


def _used_node_ports(spec: Document) -> set[int]:
    """Returns the node ports that a Service names itself."""
    node_ports = {port.get("nodePort", 0) for port in spec.get("ports", ())}
    node_ports.add(spec.get("healthCheckNodePort", 0))
    return node_ports


def _taken_node_ports(attributes: AdmissionAttributes) -> set[int]:
    """Returns the node ports that earlier attempts of this write have found to be taken."""
    node_ports: set[int] = set()
    for name in attributes.taken_values:
        range_name, _, number = name.partition("/")
        if range_name == "servicenodeports":
            node_ports.add(int(number))
    return node_ports


def _invalid_service_error(attributes: AdmissionAttributes, causes: list[Cause]) -> StatusError:
    return errors.invalid("Service", "", attributes.name, causes)
