"""IPAddress: an allocated IP address and its owner. Those of Services are created and deleted with them.

Defines its defaults, validation and table columns.
"""

from typing import Any

from minik8s.api import networking_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.duration import format_object_age
from minik8s.api.syntax.names import dns_subdomain_errors, path_segment_name_error
from minik8s.api.validation_causes import invalid, required
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes, validate_immutable
from minik8s.control.apiserver.resource import Resource, default_empty_spec
from minik8s.control.apiserver.rules.clusterips import ip_family
from minik8s.control.apiserver.rules.ip_addresses import parse_address, strict_address_errors
from minik8s.control.apiserver.table_columns import NAME, Column

ALLOCATOR = "ipallocator.k8s.io"  # the managed-by label of IPAddresses for Services


def ip_address_for_service(service: Document, address: str) -> Document:
    """Returns the IPAddress for a cluster IP of a Service."""
    metadata = service["metadata"]
    family = ip_family(address)
    labels = {"ipaddress.kubernetes.io/ip-family": family, "ipaddress.kubernetes.io/managed-by": ALLOCATOR}
    parent = {"resource": "services", "namespace": metadata.get("namespace", ""), "name": metadata.get("name", "")}
    return {
        "kind": "IPAddress",
        "apiVersion": "networking.k8s.io/v1",
        "metadata": {"name": str(parse_address(address) or address), "labels": labels},
        "spec": {"parentRef": parent},
    }


def _name_error(name: str) -> str | None:
    return "; ".join(strict_address_errors(name)) or None


def _validate(address: Document) -> list[Cause]:
    parent = address["spec"].get("parentRef")
    path = "spec.parentRef"
    if parent is None:
        return [required(path)]
    group = parent.get("group", "")
    causes = errors_to_invalid_causes(f"{path}.group", group, dns_subdomain_errors(group)) if group else []
    for field in ("resource", "name", "namespace"):
        text = parent.get(field, "")
        if not text and field != "namespace":
            causes.append(required(f"{path}.{field}"))
        elif text and (why := path_segment_name_error(text)):
            causes.append(invalid(f"{path}.{field}", text, why))
    return causes


def _validate_update(new: Document, old: Document) -> list[Cause]:
    return validate_immutable("spec.parentRef", new["spec"].get("parentRef"), old.get("spec", {}).get("parentRef"))


def _table_cells(address: Document, now_s: float) -> list[Any]:
    parent = address.get("spec", {}).get("parentRef", {})
    resource = parent.get("resource", "")
    if parent.get("group"):
        resource += f".{parent['group']}"
    segments = (resource, parent.get("namespace"), parent.get("name"))
    # As upstream, the age is a cell without a column.
    return ["/".join(filter(None, segments)), format_object_age(address, now_s)]


IPADDRESSES = Resource(
    networking_v1.IPADDRESSES,
    short_names=("ip",),
    columns=(NAME, Column("ParentRef", description="The object that holds the address.")),
    cells=_table_cells,
    default=default_empty_spec,
    validate=_validate,
    validate_update=_validate_update,
    validate_name=_name_error,
    has_generation=False,
)
