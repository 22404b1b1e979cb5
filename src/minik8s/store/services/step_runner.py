"""Runs long work, such as a large read, in steps between which a member serves other requests."""

from asyncio import Lock, sleep
from contextlib import closing
from typing import TypeVar, cast

from minik8s.store.steps import Steps

_T = TypeVar("_T")
STEP_PAUSE_S = 0.002  # A write takes several passes of the event loop, which must not wait for a step each.


class StepRunner:
    """Lets the long requests of one member take turns, or they would fill each other's pauses."""

    def __init__(self) -> None:
        self._turn = Lock()

    def is_busy(self) -> bool:
        """Whether a request is pausing between two steps."""
        return self._turn.locked()

    async def run(self, steps: Steps[_T]) -> _T:
        """Run the first step at once, and pause before each further one."""
        with closing(steps):
            while True:
                try:
                    next(steps)
                except StopIteration as end:
                    return cast(_T, end.value)
                await self.pause()

    async def pause(self) -> None:
        """Wait for the turn of the next step."""
        async with self._turn:
            await sleep(STEP_PAUSE_S)
