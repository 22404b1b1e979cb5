"""Keeps timers right when the time of day jumps, as after a laptop's sleep or a correction of the clock.

Event loops count monotonic time, which stands still during sleep. That is right for Leases, elections and timeouts,
because the other side has slept, too. It is wrong for a CronJob. So each process runs `follow_clock_jumps`.
"""

import asyncio
import time

from minik8s.kit.time import cluster_timers
from minik8s.kit.time.aligned_ticks import seconds_until_next_tick
from minik8s.kit.time.clock import Clock, MachineClock

_CHECK_S = 1.0
_JUMP_S_MIN = 2.0


async def follow_clock_jumps(clock: Clock) -> None:
    """Tells the timers of this event loop of each jump, until cancelled."""
    offset_s = _wall_clock_offset_s(clock)
    while True:
        await asyncio.sleep(seconds_until_next_tick(clock.monotonic_s(), _CHECK_S))
        jump_s = _wall_clock_offset_s(clock) - offset_s
        if abs(jump_s) >= _JUMP_S_MIN:
            offset_s += jump_s
            cluster_timers.apply_clock_jump(jump_s)


def _wall_clock_offset_s(clock: Clock) -> float:
    # The time in which a snapshot waits to be forked is no jump: all forks continue from the same moment.
    return clock.now_s() - clock.monotonic_s() - MachineClock.suspended_s


class WallClockDeadline:
    """A deadline for programs without an event loop. Sleep counts, and a clock that is set back does not delay it."""

    def __init__(self, clock: Clock, delay_s: float) -> None:
        self._clock = clock
        self._wall_s = clock.now_s() + delay_s
        self._monotonic_s = clock.monotonic_s() + delay_s

    def remaining_s(self) -> float:
        """Returns the time until the deadline, which is negative afterwards."""
        return min(self._wall_s - self._clock.now_s(), self._monotonic_s - self._clock.monotonic_s())

    def wait(self) -> None:
        """Blocks until the deadline has passed."""
        while (remaining_s := self.remaining_s()) > 0:
            time.sleep(min(remaining_s, _CHECK_S))
