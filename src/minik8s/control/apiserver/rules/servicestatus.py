"""The load balancer status of Services and Ingresses: defaults, validation and table column.

It has the addresses of the load balancer. An Ingress has the same fields, except for ipMode.
"""

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_subdomain_errors
from minik8s.api.validation_causes import forbidden, invalid
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes, validate_one_of
from minik8s.control.apiserver.rules.ip_addresses import address_errors, address_warnings, parse_address

_PATH = "status.loadBalancer.ingress"


def default_service_status(service: Document, old: Document) -> None:
    """Sets the default ipMode of addresses: VIP."""
    if service["spec"].get("type") == "LoadBalancer":
        for entry in service.get("status", {}).get("loadBalancer", {}).get("ingress", ()):
            if entry.get("ip"):
                entry.setdefault("ipMode", "VIP")


def validate_service_status(service: Document, old: Document) -> list[Cause]:
    """Returns errors for the status of a Service."""
    ingress = _ingress_entries(service)
    if ingress and service["spec"].get("type") != "LoadBalancer":
        return [forbidden(_PATH, "may only be used when `spec.type` is 'LoadBalancer'")]
    causes = []
    for index, entry in enumerate(ingress):
        path = f"{_PATH}[{index}]"
        causes += _validate_address(entry, path)
        causes += _validate_ip_mode(entry, path)
        causes += _validate_hostname(entry, path)
    return causes


def validate_ingress_status(ingress: Document, old: Document) -> list[Cause]:
    """Returns errors for the status of an Ingress."""
    causes = []
    for index, entry in enumerate(_ingress_entries(ingress)):
        causes += _validate_address(entry, f"{_PATH}[{index}]") + _validate_hostname(entry, f"{_PATH}[{index}]")
    return causes


def balancer_warnings(document: Document, old: Document | None) -> list[str]:
    """Returns warnings for addresses that are not in canonical form."""
    return [
        warning
        for index, entry in enumerate(_ingress_entries(document))
        for warning in address_warnings(f"{_PATH}[{index}]", entry.get("ip", ""))
    ]


def balancer_cell(document: Document) -> str:
    """Returns the table cell with the load balancer's addresses, sorted and without duplicates."""
    addresses = {entry.get("ip") or entry.get("hostname", "") for entry in _ingress_entries(document)}
    return ",".join(sorted(addresses - {""}))


def _ingress_entries(document: Document) -> list[Document]:
    entries: list[Document] = document.get("status", {}).get("loadBalancer", {}).get("ingress", [])
    return entries


def _validate_address(entry: Document, path: str) -> list[Cause]:
    address = entry.get("ip")
    return errors_to_invalid_causes(f"{path}.ip", address, address_errors(address)) if address else []


def _validate_ip_mode(entry: Document, path: str) -> list[Cause]:
    if "ipMode" not in entry:
        return []
    if not entry.get("ip"):
        return [forbidden(f"{path}.ipMode", "may not be specified when `ip` is not set")]
    return validate_one_of(f"{path}.ipMode", entry["ipMode"], ("Proxy", "VIP"))


def _validate_hostname(entry: Document, path: str) -> list[Cause]:
    name = entry.get("hostname")
    if not name:
        return []
    causes = errors_to_invalid_causes(f"{path}.hostname", name, dns_subdomain_errors(name))
    if parse_address(name) is not None:
        causes.append(invalid(f"{path}.hostname", name, "must be a DNS name, not an IP address"))
    return causes
