"""Sends container events to the clients of GetContainerEvents, so that the kubelet need not poll."""

import contextlib
from collections.abc import AsyncIterator

from minik8s.kit.data.lightweight_queue import LightweightAsyncQueue
from minik8s.node.runtime.errors import CriCallError
from minik8s.wire.cri import api_pb2 as cri

QUEUE_MAX = 1000


class ContainerEventBroadcaster:
    """Distributes container events to the clients of GetContainerEvents.

    One with QUEUE_MAX unread events is disconnected, and has to list again.
    """

    def __init__(self) -> None:
        self._queues: set[LightweightAsyncQueue[cri.ContainerEventResponse | None]] = set()

    def publish(self, event: cri.ContainerEventResponse) -> None:
        """Sends an event to all subscribers without waiting."""
        for queue in list(self._queues):
            if queue.qsize() >= QUEUE_MAX:
                self._queues.discard(queue)
                queue.put_nowait(None)
            else:
                queue.put_nowait(event)

    async def subscribe(self) -> AsyncIterator[cri.ContainerEventResponse]:
        """Yields all events from now on. Raises CriCallError if the subscriber is too slow."""
        queue: LightweightAsyncQueue[cri.ContainerEventResponse | None] = LightweightAsyncQueue()
        self._queues.add(queue)
        try:
            while event := await queue.get():
                yield event
        finally:
            with contextlib.suppress(KeyError):
                self._queues.remove(queue)
        raise CriCallError("RESOURCE_EXHAUSTED", f"more than {QUEUE_MAX} events behind; list and subscribe again")
