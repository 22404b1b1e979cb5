"""Assigns an address of this machine to each Gateway. Pure.

The status of the Gateways is the record of the addresses in use: an assigned address stays.
"""

from collections.abc import Iterable, Mapping
from ipaddress import IPv4Network

from minik8s.api.meta_v1 import key_of
from minik8s.node.ingress.gateway.conditions import ConditionReason
from minik8s.node.ingress.gateway.kinds import GatewayResource

Assignment = tuple[str, ConditionReason | None]
"""An address, or "" and the reason why there is none."""


def assign_addresses(
    gateways: Iterable[GatewayResource], network: IPv4Network, previous: Mapping[str, Assignment]
) -> dict[str, Assignment]:
    """Returns the address of each Gateway. `gateways` begin with the oldest; `previous` is the last result."""
    waiting: list[tuple[str, set[str]]] = []
    assigned: dict[str, Assignment] = {}
    in_use: dict[str, str] = {}
    for gateway in gateways:
        key = key_of(gateway)
        address = previous.get(key, ("", None))[0] or _address_in_status(gateway, network)
        if address and address not in in_use and _requested_addresses(gateway) <= {address}:
            in_use[address] = key
            assigned[key] = (address, None)
        else:
            waiting.append((key, _requested_addresses(gateway)))
    for key, asked in sorted(waiting, key=lambda each: not each[1]):  # Requested addresses first.
        assigned[key] = _choose_address(asked, network, in_use)
        if address := assigned[key][0]:
            in_use[address] = key
    return assigned


def _choose_address(asked: set[str], network: IPv4Network, in_use: Mapping[str, str]) -> Assignment:
    for address in sorted(asked):
        if address not in map(str, network.hosts()):
            return "", ConditionReason(
                False, "AddressNotUsable", f"{address} is not in {network}, the range for Gateways"
            )
        if address in in_use:
            return "", ConditionReason(False, "AddressNotUsable", f"{address} belongs to the Gateway {in_use[address]}")
    if len(asked) > 1:
        return "", ConditionReason(False, "AddressNotUsable", "A Gateway has a single address")
    free = next(iter(asked), "") or next((ip for ip in map(str, network.hosts()) if ip not in in_use), "")
    return free, None if free else ConditionReason(
        False, "AddressNotAssigned", f"All addresses of {network} are in use"
    )


def _requested_addresses(gateway: GatewayResource) -> set[str]:
    return {address.value for address in gateway.spec.addresses or () if address.type == "IPAddress" and address.value}


def _address_in_status(gateway: GatewayResource, network: IPv4Network) -> str:
    """Returns the address in a Gateway's status, if it is one of ours."""
    shown = [str(each["value"]) for each in (gateway.status or {}).get("addresses") or ()]
    return next((address for address in shown if address in map(str, network.hosts())), "")
