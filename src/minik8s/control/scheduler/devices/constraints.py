"""Constraints between the devices of a claim: equal or different values of an attribute. Pure."""

from collections.abc import Collection
from typing import Any

from minik8s.control.scheduler.devices.inventory import OfferedDevice

_TYPES = ("string", "int", "bool", "version")


class AttributeConstraint:
    """Requires that an attribute has the same value on all devices, or a different one on each."""

    def __init__(self, attribute: str, requests: Collection[str], *, is_distinct: bool) -> None:
        """`requests` are the names of those whose devices are compared; empty: all."""
        self._attribute = attribute
        self._requests = requests
        self._is_distinct = is_distinct
        self._values: list[tuple[str, Any]] = []

    def try_add_device(self, device: OfferedDevice, request: str) -> bool:
        """Adds a device if it meets the constraint. `request` is `gpu`, or `gpu/large` for an alternative."""
        if not self._applies_to_request(request):
            return True
        value = attribute_of(device, self._attribute)
        if value is None:
            return False
        if self._values and (value in self._values if self._is_distinct else value != self._values[0]):
            return False
        self._values.append(value)
        return True

    def remove_last_device(self, request: str) -> None:
        """Removes the device that was added last."""
        if self._applies_to_request(request):
            self._values.pop()

    def _applies_to_request(self, request: str) -> bool:
        return not self._requests or request in self._requests or request.partition("/")[0] in self._requests


def attribute_of(device: OfferedDevice, name: str) -> tuple[str, Any] | None:
    """Returns the type and value of an attribute by its full name; None if the device has none of this name."""
    attributes = device.device.attributes or {}
    domain, _, short = name.partition("/")
    attribute = attributes.get(name)
    if attribute is None and domain == device.id.driver:
        attribute = attributes.get(short)
    return next(((type_, attribute[type_]) for type_ in _TYPES if type_ in attribute), None) if attribute else None
