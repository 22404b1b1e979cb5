"""Notices when the wall clock jumps, as after a laptop's sleep or a correction. Timers do not notice it."""

import asyncio
from collections.abc import Callable

from minik8s.kit.time.clock import Clock

_CHECK_S = 1.0
_JUMP_S_MIN = 5.0


async def watch_clock_jumps(clock: Clock, on_jump: Callable[[], None]) -> None:
    """Calls `on_jump` after each jump in either direction, until cancelled."""
    offset_s = clock.now_s() - clock.monotonic_s()
    while True:
        await asyncio.sleep(_CHECK_S)
        previous_s, offset_s = offset_s, clock.now_s() - clock.monotonic_s()
        if abs(offset_s - previous_s) >= _JUMP_S_MIN:
            on_jump()
