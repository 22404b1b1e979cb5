"""ServiceCIDR: a range of cluster IPs for Services. The first one comes from --service-cluster-ip-range.

Defines its defaults, validation and table columns.
"""

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_network

from minik8s.api import networking_v1
from minik8s.api.documents import Document, condition_status
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import invalid, required
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes, validate_immutable
from minik8s.control.apiserver.resource import CLIENT_METADATA, Resource, default_empty_spec
from minik8s.control.apiserver.rules.ip_addresses import parse_network, strict_network_errors
from minik8s.control.apiserver.rules.status import accept_any_status
from minik8s.control.apiserver.table_columns import AGE, NAME, Column

DEFAULT = "kubernetes"  # the name of the ServiceCIDR for --service-cluster-ip-range


def service_networks(cidrs: list[Document], configured: IPv4Network | IPv6Network) -> list[IPv4Network | IPv6Network]:
    """Returns the ranges from which cluster IPs of the configured range's IP family are allocated.

    The configured range itself comes first, unless the default ServiceCIDR exists and a usable one has such a range.
    """
    ranges: list[IPv4Network | IPv6Network] = []
    for cidr in cidrs:
        if is_ready(cidr) and "deletionTimestamp" not in cidr["metadata"]:
            networks = map(ip_network, cidr["spec"]["cidrs"])
            ranges += [network for network in networks if network.version == configured.version]
    has_default = any(cidr["metadata"]["name"] == DEFAULT for cidr in cidrs)
    return ranges if ranges and has_default else [configured, *ranges]


def is_allocatable_address(network: IPv4Network | IPv6Network, address: IPv4Address | IPv6Address) -> bool:
    """Whether a cluster IP can be in this range. The first address, and for IPv4 the last one, are reserved."""
    ends = (network[0], network[-1]) if network.version == 4 else (network[0],)
    return address in network and address not in ends


def is_ready(cidr: Document) -> bool:
    """Whether addresses may be allocated from a ServiceCIDR. They may before a controller has set its status."""
    return condition_status(cidr, "Ready") in (None, "True")


def _validate(cidr: Document) -> list[Cause]:
    path = "spec.cidrs"
    cidrs = cidr["spec"].get("cidrs", [])
    if not cidrs:
        return [required(path, "at least one CIDR required")]
    if len(cidrs) > 2:
        return [invalid(path, {"CIDRs": cidrs}, "may only hold up to 2 values")]
    causes = []
    for index, text in enumerate(cidrs):
        causes += errors_to_invalid_causes(f"{path}[{index}]", text, strict_network_errors(text))
    families = [network.version for network in map(parse_network, cidrs) if network]
    if len(families) == 2 and families[0] == families[1]:
        why = "may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and 2001:db8::/64"
        causes.append(invalid(path, cidrs, why))
    return causes


def _validate_update(new: Document, old: Document) -> list[Cause]:
    """Returns errors for changes of the ranges. Only a range of the other IP family can be added."""
    cidrs = new["spec"].get("cidrs", [])
    old_cidrs = old.get("spec", {}).get("cidrs", [])
    adds_second_range = len(old_cidrs) == 1 and len(cidrs) == 2
    if len(cidrs) != len(old_cidrs) and not adds_second_range:
        return validate_immutable("spec.cidrs", cidrs, old_cidrs)
    causes = []
    for index, old_cidr in enumerate(old_cidrs):
        causes += validate_immutable(f"spec.cidrs[{index}]", cidrs[index], old_cidr)
    return causes


SERVICECIDRS = Resource(
    networking_v1.SERVICECIDRS,
    subresources=("status",),
    columns=(NAME, Column("CIDRs", description="The ranges."), AGE),
    cells=lambda cidr, now_s: [",".join(cidr.get("spec", {}).get("cidrs", ()))],
    default=default_empty_spec,
    validate=_validate,
    validate_update=_validate_update,
    validate_status=accept_any_status,
    has_generation=False,
    kept_by_status=CLIENT_METADATA,
)
