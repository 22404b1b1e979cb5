"""The devices that are in use by ResourceClaims, and the used capacity of those that several claims share. Pure."""

from collections import Counter
from collections.abc import Iterable, Mapping
from fractions import Fraction

from minik8s.api.resource_v1 import DeviceRequestAllocationResult
from minik8s.api.syntax.quantity import parse
from minik8s.control.scheduler.devices.inventory import DeviceId

Capacity = dict[str, Fraction]


class AllocatedDevices:
    """Counts the devices of all allocated claims. Devices with admin access do not count, as upstream."""

    def __init__(self) -> None:
        self._claims: dict[str, list[DeviceRequestAllocationResult]] = {}
        self._dedicated: Counter[DeviceId] = Counter()
        self._shares: Counter[DeviceId] = Counter()
        self._capacity: dict[DeviceId, Capacity] = {}

    def set_claim(self, claim: str, results: Iterable[DeviceRequestAllocationResult]) -> None:
        """Records the devices of a claim, which replace those it had. `claim` is its UID."""
        self.delete_claim(claim)
        counted = [result for result in results if not result.adminAccess]
        if counted:
            self._claims[claim] = counted
            self._adjust_usage(counted, 1)

    def delete_claim(self, claim: str) -> None:
        """Removes a claim that has no devices any more."""
        self._adjust_usage(self._claims.pop(claim, ()), -1)

    def is_exclusively_allocated(self, device: DeviceId) -> bool:
        """Whether one claim has the whole device."""
        return device in self._dedicated

    def is_shared(self, device: DeviceId) -> bool:
        """Whether claims have parts of the device."""
        return device in self._shares

    def used_capacity(self, device: DeviceId) -> Mapping[str, Fraction]:
        """Returns the used capacity of a shared device."""
        return self._capacity.get(device, {})

    def _adjust_usage(self, results: Iterable[DeviceRequestAllocationResult], sign: int) -> None:
        for result in results:
            device = DeviceId(result.driver, result.pool, result.device)
            counts = self._dedicated if result.shareID is None else self._shares
            counts[device] += sign
            if not counts[device]:
                del counts[device]
            if result.shareID is None:
                continue
            used = self._capacity.setdefault(device, {})
            for name, amount in (result.consumedCapacity or {}).items():
                used[name] = used.get(name, Fraction()) + sign * parse(str(amount))
            if device not in self._shares:
                del self._capacity[device]
