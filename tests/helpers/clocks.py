"""The clock of tests: it goes on when they say so."""

import asyncio

from minik8s.kit.time.clock import SystemClock


class LoopClock:
    """The clock of the running event loop. Its time is virtual if that of the loop is."""

    def __init__(self, epoch_s: float = 1_700_000_000.0) -> None:
        self._epoch_s = epoch_s

    def now_s(self) -> float:
        return self._epoch_s + self.monotonic_s()

    def monotonic_s(self) -> float:
        return asyncio.get_running_loop().time()


class HandClock:
    """Both times are `at_s`, which a test moves."""

    def __init__(self, at_s: float = 1000.0) -> None:
        self.at_s = at_s

    def now_s(self) -> float:
        return self.at_s

    def monotonic_s(self) -> float:
        return self.at_s


class BootedClock:
    """The time of an event loop, on a machine whose monotonic clock had run for `uptime_s` before."""

    def __init__(self, loop: asyncio.AbstractEventLoop, uptime_s: float) -> None:
        self._time, self._uptime_s = loop.time, uptime_s

    def now_s(self) -> float:
        return 1_700_000_000 + self._time()

    def monotonic_s(self) -> float:
        return self._uptime_s + self._time()


class TickingClock(BootedClock):
    """Each reading takes 10 ns, so that work with a tiny time limit pauses after a few steps."""

    _spent_s = 0.0

    def monotonic_s(self) -> float:
        self._spent_s += 1e-8
        return super().monotonic_s() + self._spent_s


class WallClock(LoopClock):
    """The event loop's clock, whose time of day can jump. A simulation sets `jumped_s` on the class, for all hosts."""

    jumped_s = 0.0

    def now_s(self) -> float:
        return super().now_s() + self.jumped_s


class SkippingClock(LoopClock):
    """The event loop's clock, which also moves with `cluster_timers.set_clock_offset`."""

    def monotonic_s(self) -> float:
        return super().monotonic_s() + SystemClock.moved_s
