"""Removes the addresses that a source has assigned to its nodes, pods and Services. `copy_addresses` adds new ones.

Pure. The objects are not validated yet, as a dump may have hidden their addresses.
"""

from collections.abc import Iterator
from ipaddress import IPv4Address
from itertools import count
from typing import Any

from minik8s.api.documents import Document
from minik8s.tools.cluster_copy.sources.contents import kind_of

_ASSIGNED_FIELDS: dict[str, dict[str, tuple[str, ...]]] = {
    "Node": {"spec": ("podCIDR", "podCIDRs"), "status": ("addresses", "daemonEndpoints")},
    "Pod": {"status": ("hostIP", "hostIPs", "podIP", "podIPs")},
    "Service": {"spec": ("clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy")},
}
_FIRST_ENDPOINT = IPv4Address("241.0.0.1")  # reserved, so that no machine has it
_PLACEHOLDER = "240.0.0.0"


def without_source_addresses(document: Document) -> Document:
    """Return an object without its addresses. The argument is not changed."""
    group, kind = kind_of(document)
    if (group, kind) in (("", "Endpoints"), ("discovery.k8s.io", "EndpointSlice")):
        replaced = _with_reserved_addresses(document, (str(_FIRST_ENDPOINT + number) for number in count()))
        return dict(replaced, **({"addressType": "IPv4"} if group else {}))
    if group or kind not in _ASSIGNED_FIELDS:
        return document
    result = dict(document)
    for part, fields in _ASSIGNED_FIELDS[kind].items():
        result[part] = {name: value for name, value in (document.get(part) or {}).items() if name not in fields}
    if kind == "Pod" and (document.get("status") or {}).get("podIP"):
        result["status"]["podIP"] = _PLACEHOLDER  # Only a pod that has an address is an endpoint of Services.
    if kind == "Service" and (document.get("spec") or {}).get("clusterIP") == "None":
        result["spec"] |= {"clusterIP": "None", "clusterIPs": ["None"]}
    return result


def _with_reserved_addresses(value: Any, addresses: Iterator[str], field: str = "") -> Any:
    if isinstance(value, dict) and field != "metadata":
        return {name: _with_reserved_addresses(item, addresses, name) for name, item in value.items()}
    if isinstance(value, list):
        return [_with_reserved_addresses(item, addresses, field) for item in value]
    return next(addresses) if isinstance(value, str) and field in ("ip", "addresses") else value
