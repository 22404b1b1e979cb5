"""Waits for a future that continues when the caller is cancelled."""

import asyncio
from typing import TypeVar

T = TypeVar("T")


async def await_shielded(future: "asyncio.Future[T]") -> T:
    """As `asyncio.shield`, but a failure after the caller has left is not logged, as it is from Python 3.14 on."""
    if not future.done():
        try:
            await asyncio.wait([future])
        except asyncio.CancelledError:
            future.add_done_callback(lambda done: done.cancelled() or done.exception())
            raise
    return future.result()
