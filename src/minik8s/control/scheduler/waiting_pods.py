"""The pods that have a node, but wait before their binding for volumes or devices.

Such a wait can take minutes. It ends early if the pod is deleted or preempted.
"""

import asyncio
from collections.abc import Awaitable

from minik8s.control.scheduler.scheduling_cycle import SchedulingError


class WaitingPods:
    """Runs the waits of assumed pods, and interrupts them on request."""

    def __init__(self) -> None:
        self._waits: dict[str, asyncio.Timeout] = {}  # by the UID of the pod

    async def wait(self, uid: str, until: Awaitable[None]) -> None:
        """Awaits `until` for a pod. Raises SchedulingError if `interrupt` was called meanwhile."""
        try:
            async with asyncio.timeout(None) as self._waits[uid]:
                await until
        except TimeoutError:
            if uid in self._waits:
                raise
        finally:
            is_interrupted = self._waits.pop(uid, None) is None
        if is_interrupted:
            raise SchedulingError("the pod was preempted or deleted before its binding")

    def interrupt(self, uid: str) -> bool:
        """Ends the wait of a pod, which is then certainly not bound. Returns False if the pod is not waiting."""
        if wait := self._waits.pop(uid, None):
            wait.reschedule(0)
        return wait is not None
