"""Clocks that tests and the simulator can replace, to control the time of components, and the API's time formats.

To wait, use `asyncio.sleep`, or `cluster_timers.sleep` for a point in cluster time. An event loop with virtual time
advances both, and LoopClock reads the time of that loop.
"""

import time
from datetime import UTC, datetime
from functools import lru_cache
from typing import ClassVar, Protocol


class Clock(Protocol):
    """The interface of clocks. They return the time and never wait."""

    def now_s(self) -> float:
        """Returns the wall-clock time in seconds since the Unix epoch."""

    def monotonic_s(self) -> float:
        """Returns the seconds since an arbitrary start. The value never decreases."""


class MachineClock:
    """The clock of the machine, which `minik8s clock` does not change."""

    suspended_s: ClassVar[float] = 0.0
    """How long this process was suspended. Its timers and timeouts continue as if that time had not passed."""

    def now_s(self) -> float:
        return time.time()

    def monotonic_s(self) -> float:
        return time.monotonic() - MachineClock.suspended_s


class SystemClock:
    """The clock of the cluster: the machine's clock plus the offset that `minik8s clock` has set."""

    moved_s: ClassVar[float] = 0.0

    def now_s(self) -> float:
        return time.time() + SystemClock.moved_s

    def monotonic_s(self) -> float:
        return time.monotonic() - MachineClock.suspended_s + SystemClock.moved_s


def seconds_since_boot() -> float:
    """Returns the uptime of the machine. Unlike monotonic time, it includes sleep, as the times in /proc do."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def thread_cpu_s() -> float:
    """Returns the CPU time of the current thread."""
    return time.thread_time()


def clock_offset_s(clock: Clock) -> float:
    """Returns the offset that a user has set for this clock (`minik8s clock`)."""
    return SystemClock.moved_s if isinstance(clock, SystemClock) else 0.0


def clock_without_offset(clock: Clock) -> Clock:
    """Returns a clock without the user's offset, for certificates and leader election, which other systems see."""
    return MachineClock() if isinstance(clock, SystemClock) else clock


def timestamp(clock: Clock) -> str:
    """Returns the time in the format of metav1.Time, in whole seconds: `2026-11-20T18:33:03Z`."""
    return _format_timestamp(int(clock.now_s()))


def rfc3339(at_s: float) -> str:
    """Returns a given time in the format of `timestamp`."""
    return _format_timestamp(int(at_s))


@lru_cache(maxsize=4096)  # Many objects are written in one second, and a kubelet repeats its containers' times.
def _format_timestamp(at_s: int) -> str:
    return datetime.fromtimestamp(at_s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def micro_timestamp(clock: Clock) -> str:
    """Returns the time in the format of metav1.MicroTime: `2026-11-20T18:33:03.123456Z`."""
    return micro_rfc3339(clock.now_s())


def micro_rfc3339(at_s: float) -> str:
    """Returns a given time in the format of `micro_timestamp`."""
    return datetime.fromtimestamp(at_s, UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
