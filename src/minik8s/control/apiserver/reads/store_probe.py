"""Checks for /readyz that the store serves this API server, so that a load balancer avoids one that is cut off."""

import asyncio
from collections.abc import Awaitable, Callable

from minik8s.api.errors import StatusError
from minik8s.control.apiserver.reads.read_coalescing import CoalescedRead

_TIMEOUT_S = 2.0  # as kube-apiserver


class StoreProbe:
    """Reads the store on request. `read` is linearizable, and raises StatusError.

    Concurrent probes share a read, because anonymous clients may send them.
    """

    def __init__(self, read: Callable[[], Awaitable[object]]) -> None:
        self._read = CoalescedRead(read)
        self.failure: str | None = None
        """Why the last probe has failed, or None."""

    async def probe(self) -> None:
        """Reads the store, and sets `failure`."""
        try:
            async with asyncio.timeout(_TIMEOUT_S):
                await self._read.get()
        except TimeoutError:
            self.failure = f"the store has not responded within {_TIMEOUT_S:g} s"
        except StatusError as error:
            self.failure = error.message
        else:
            self.failure = None
