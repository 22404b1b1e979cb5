"""How much of a shared device's capacity a request consumes. Pure.

As upstream, a request is rounded up to what the device's request policy allows. Without a request, the policy's default
is consumed, or everything.
"""

from collections.abc import Mapping
from fractions import Fraction
from math import ceil
from typing import Any

from minik8s.api.syntax.quantity import format_quantity, parse


def consumed_capacity(requests: Mapping[str, Any], capacity: Mapping[str, Any]) -> dict[str, str] | None:
    """Returns the consumed amounts of all capacities of a device. None if the device cannot serve the requests."""
    if requests.keys() - capacity.keys() or any(parse(str(amount or 0)) < 0 for amount in requests.values()):
        return None
    consumed = {name: _consumed_amount(requests.get(name), offer) for name, offer in capacity.items()}
    if any(_violates_policy(consumed[name], offer.get("requestPolicy") or {}) for name, offer in capacity.items()):
        return None
    return consumed


def fits_capacity(consumed: Mapping[str, str], capacity: Mapping[str, Any], *used: Mapping[str, Fraction]) -> bool:
    """Whether a device has the capacity, besides what is `used`."""
    return all(
        parse(amount) + sum(each.get(name, 0) for each in used) <= parse(str(capacity[name].get("value", 0)))
        for name, amount in consumed.items()
    )


def _consumed_amount(requested: Any, offer: Mapping[str, Any]) -> str:
    policy = offer.get("requestPolicy") or {}
    if requested is None:
        return str(policy.get("default") or offer.get("value", 0))
    text, amount = str(requested), parse(str(requested))
    allowed = policy.get("validRange") or {}
    if "min" in allowed:
        least = parse(str(allowed["min"]))
        if amount < least:
            return str(allowed["min"])
        if step := _valid_range_step(allowed):
            return format_quantity(ceil(least) + step * ceil(Fraction(ceil(amount) - ceil(least), step)), "binary")
        return text
    values = policy.get("validValues") or ()
    return next((str(value) for value in values if amount <= parse(str(value))), text)


def _violates_policy(amount: str, policy: Mapping[str, Any]) -> bool:
    """Whether a policy does not allow an amount, which has been rounded."""
    if "default" in policy and parse(amount) == parse(str(policy["default"])):
        return False
    allowed, value = policy.get("validRange"), parse(amount)
    if allowed:
        if "max" in allowed and value > parse(str(allowed["max"])):
            return True
        least = ceil(parse(str(allowed.get("min", 0))))
        step = _valid_range_step(allowed)
        return step > 0 and (ceil(value) - least) % step != 0
    values = policy.get("validValues") or ()
    return bool(values) and all(value != parse(str(each)) for each in values)


def _valid_range_step(allowed: Mapping[str, Any]) -> int:
    """Returns the step of a valid range; 0 if there is none, or if it is not positive."""
    return max(0, ceil(parse(str(allowed.get("step", 0)))))
