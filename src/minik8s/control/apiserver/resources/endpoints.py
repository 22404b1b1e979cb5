"""Endpoints: all addresses of a Service in one object. Replaced by EndpointSlices.

Defines its defaults, validation and table columns.
"""

from collections.abc import Iterator

from minik8s.api import core_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_label_errors, dns_subdomain_errors, label_key_errors
from minik8s.api.validation_causes import invalid, required
from minik8s.control.apiserver.bodies.validation_causes import (
    errors_to_invalid_causes,
    validate_one_of,
    validate_port_number,
)
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.rules.containerport import PROTOCOLS
from minik8s.control.apiserver.rules.endpoint_ip import special_ip_errors
from minik8s.control.apiserver.rules.ip_addresses import address_errors, address_warnings, parse_address
from minik8s.control.apiserver.table_columns import AGE, NAME, NONE, Column
from minik8s.kit.net.canonical_address import join_host_port

MANAGED_BY = "endpoints.kubernetes.io/managed-by"
_ADDRESSES_SHOWN = 3


def _set_defaults(endpoints: Document) -> None:
    for subset in endpoints.get("subsets", ()):
        for port in subset.get("ports", ()):
            port["protocol"] = port.get("protocol") or "TCP"


def _validate(endpoints: Document) -> list[Cause]:
    causes = []
    for index, subset in enumerate(endpoints.get("subsets", ())):
        path = f"subsets[{index}]"
        if not subset.get("addresses") and not subset.get("notReadyAddresses"):
            causes.append(required(path, "must specify `addresses` or `notReadyAddresses`"))
        for address, address_path in _addresses(subset, path):
            causes += _validate_address(address, address_path)
        ports = subset.get("ports", [])
        for port_index, port in enumerate(ports):
            causes += _validate_port(port, f"{path}.ports[{port_index}]", needs_name=len(ports) > 1)
    return causes


def _addresses(subset: Document, path: str) -> Iterator[tuple[Document, str]]:
    """Yields the addresses of a subset, ready or not, with their paths."""
    for field in ("addresses", "notReadyAddresses"):
        for index, address in enumerate(subset.get(field, ())):
            yield address, f"{path}.{field}[{index}]"


def _validate_address(address: Document, path: str) -> list[Cause]:
    ip = address.get("ip", "")
    causes = errors_to_invalid_causes(f"{path}.ip", ip, address_errors(ip))
    if name := address.get("hostname"):
        causes += errors_to_invalid_causes(f"{path}.hostname", name, dns_label_errors(name))
    if "nodeName" in address:
        causes += errors_to_invalid_causes(
            f"{path}.nodeName", address["nodeName"], dns_subdomain_errors(address["nodeName"])
        )
    if parse_address(ip) is None:  # As upstream, reported twice.
        return [*causes, invalid(f"{path}.ip", ip, "must be a valid IP address")]
    return causes + errors_to_invalid_causes(f"{path}.ip", ip, special_ip_errors(ip))


def _validate_port(port: Document, path: str, *, needs_name: bool) -> list[Cause]:
    name = port.get("name", "")
    causes = []
    if name:
        causes += errors_to_invalid_causes(f"{path}.name", name, dns_label_errors(name))
    elif needs_name:
        causes.append(required(f"{path}.name"))
    causes += validate_port_number(f"{path}.port", port.get("port", 0))
    causes += validate_one_of(f"{path}.protocol", port.get("protocol", ""), PROTOCOLS)
    if "appProtocol" in port:
        causes += errors_to_invalid_causes(
            f"{path}.appProtocol", port["appProtocol"], label_key_errors(port["appProtocol"])
        )
    return causes


def _collect_warnings(endpoints: Document, old: Document | None) -> list[str]:
    if endpoints["metadata"].get("labels", {}).get(MANAGED_BY) == "endpoint-controller":
        return []  # The endpoints controller writes canonical addresses, and its objects are large.
    warnings = []
    for index, subset in enumerate(endpoints.get("subsets", ())):
        for address, path in _addresses(subset, f"subsets[{index}]"):
            warnings += address_warnings(f"{path}.ip", address.get("ip", ""))
    return warnings


def _addresses_cell(endpoints: Document) -> str:
    """Returns the table cell with the first addresses, as `host:port`."""
    host_ports = []
    for subset in endpoints.get("subsets", ()):
        addresses = [address.get("ip", "") for address in subset.get("addresses", ())]
        if ports := subset.get("ports"):
            host_ports += [join_host_port(address, port.get("port", 0)) for port in ports for address in addresses]
        else:
            host_ports += addresses
    if len(host_ports) > _ADDRESSES_SHOWN:
        return f"{','.join(host_ports[:_ADDRESSES_SHOWN])} + {len(host_ports) - _ADDRESSES_SHOWN} more..."
    return ",".join(host_ports) or NONE


ENDPOINTS = Resource(
    core_v1.ENDPOINTS,
    storage_prefix="services/endpoints",
    short_names=("ep",),
    columns=(NAME, Column("Endpoints", description="The first few addresses."), AGE),
    cells=lambda endpoints, now_s: [_addresses_cell(endpoints)],
    default=_set_defaults,
    validate=_validate,
    warn=_collect_warnings,
    deprecated="v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice",
    has_generation=False,
    allows_create_on_update=True,
)
