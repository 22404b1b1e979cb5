"""Deletes the ResourceSlices of drivers that are not running on a node, so that pods do not wait there for devices.

    kubelet starts            ─▶ all slices of the node are deleted; running drivers publish theirs again
    driver is gone for 30 s   ─▶ its slices are deleted

As upstream's DRA plugin manager.
"""

import asyncio
from collections.abc import Iterable

from minik8s.api.errors import StatusError
from minik8s.api.meta_v1 import key_of
from minik8s.api.resource_v1 import RESOURCESLICES
from minik8s.client.client import Client
from minik8s.client.victims import Victim
from minik8s.kit.data.backoff import Backoff
from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock
from minik8s.node.kubelet.devices.dra_drivers import DraDriverRegistry

log = get_logger(__name__)

ABSENCE_MAX_S = 30.0
"""How long a driver may be gone, for example while it is updated, before its slices are deleted."""
_POLL_S = 5.0
_ALL_DRIVERS = ""


class AbsentDriverTracker:
    """Finds the drivers that have been gone for too long. Pure."""

    def __init__(self) -> None:
        self._seen_s: dict[str, float] = {}

    def overdue_drivers(self, registered: Iterable[str], connected: Iterable[str], now_s: float) -> set[str]:
        """Returns the names of the drivers whose slices have to be deleted now."""
        for name in registered:
            self._seen_s.setdefault(name, now_s)
        self._seen_s.update(dict.fromkeys(connected, now_s))
        gone = {name for name, seen_s in self._seen_s.items() if now_s - seen_s >= ABSENCE_MAX_S}
        for name in gone:
            del self._seen_s[name]
        return gone


class ResourceSliceCleaner:
    """Deletes the ResourceSlices of one node's missing drivers."""

    def __init__(
        self, client: Client, node_name: str, drivers: DraDriverRegistry, clock: Clock, backoff: Backoff
    ) -> None:
        self._client = client
        self._node_name = node_name
        self._drivers = drivers
        self._clock = clock
        self._backoff = backoff
        self._absence = AbsentDriverTracker()
        self._drivers_to_clean = {_ALL_DRIVERS}

    async def run(self) -> None:
        """Deletes slices until cancelled."""
        while True:
            await self.delete_stale_slices()
            await asyncio.sleep(self._backoff.next_delay_s() if self._drivers_to_clean else _POLL_S)

    async def delete_stale_slices(self) -> None:
        """Deletes the slices of drivers that have been gone for too long. Repeats what has failed before."""
        connected = self._drivers.connected_drivers()
        overdue = self._absence.overdue_drivers(self._drivers.names, connected, self._clock.monotonic_s())
        self._drivers_to_clean = (self._drivers_to_clean - connected) | overdue
        for driver in sorted(self._drivers_to_clean):
            try:
                await self._delete_driver_slices(driver)
            except StatusError as error:
                if error.reason != "NotFound":  # An API server can have this API switched off.
                    log.warning("cannot delete ResourceSlices; retrying", driver=driver or "all", error=error.message)
                    return
            self._drivers_to_clean.discard(driver)
        self._backoff.reset()

    async def _delete_driver_slices(self, driver: str) -> None:
        selector = f"spec.nodeName={self._node_name}"
        if driver != _ALL_DRIVERS:
            selector += f",spec.driver={driver}"
        listed = (await self._client.list(RESOURCESLICES, field_selector=selector)).items
        for slice_ in listed:
            if driver in self._drivers.connected_drivers():
                return  # It has come back, and the slices may be its new ones.
            log.info("deleting a ResourceSlice, as its driver is not running", name=key_of(slice_))
            await Victim.unchanged(RESOURCESLICES, slice_).delete(self._client)
