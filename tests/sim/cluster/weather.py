"""The faults that last for a while and are not those of a process: what lags, what is lost, and what fails."""

import asyncio
import contextlib
import math
from collections.abc import Iterator
from typing import NamedTuple, TypeVar

T = TypeVar("T")
_LOOK_S = 0.25  # for the end of a lag


class Lag(NamedTuple):
    """The events of a resource reach the watches of a host this much later; with infinity, when the lag ends."""

    host: str
    resource: str
    delay_s: float


class Refusal(NamedTuple):
    """A share of the requests of a host fails without an effect."""

    host: str
    reason: str
    share: float
    spares_reads: bool = False


class Weather:
    """Faults add to the lists, with `lasting`."""

    def __init__(self) -> None:
        self.lags: list[Lag] = []
        self.losses: list[tuple[str, float]] = []  # a host, and the share of its writes that fail
        self.refusals: list[Refusal] = []
        self.outages: list[str] = []  # "webhook", or the name of a call of the driver
        self.disabled: list[str] = []  # the hosts, or "webhook", of which no work is expected

    @property
    def is_calm(self) -> bool:
        return not (self.lags or self.losses or self.refusals or self.outages or self.disabled)

    def loss_rate(self, host: str) -> float:
        return max((rate for name, rate in self.losses if name == host), default=0.0)

    async def wait_for_event(self, host: str, resource: str, written_s: float | None) -> None:
        """Wait until an event may reach a watch. `written_s` is None for a bookmark."""
        loop = asyncio.get_running_loop()
        while delays_s := [lag.delay_s for lag in self.lags if lag.host == host and lag.resource == resource]:
            left_s = math.inf if math.inf in delays_s else (written_s or 0) + max(delays_s) - loop.time()
            if left_s <= 0:
                return
            await asyncio.sleep(min(left_s, _LOOK_S))


@contextlib.contextmanager
def lasting(faults: list[T], *added: T) -> Iterator[None]:
    faults.extend(added)
    try:
        yield
    finally:
        for fault in added:
            faults.remove(fault)
