"""An event like asyncio.Event, with a tenth of its memory, for objects of which a process has a hundred thousand."""

import asyncio


class LightweightAsyncEvent:
    """A flag that tasks can wait for. Unlike asyncio.Event, it has no deque, whose first block takes 600 bytes."""

    __slots__ = ("_is_set", "_waiters")

    def __init__(self) -> None:
        self._is_set = False
        self._waiters: tuple[asyncio.Future[None], ...] = ()

    def is_set(self) -> bool:
        """Whether the flag is set."""
        return self._is_set

    def set(self) -> None:
        """Sets the flag, and wakes all tasks that wait for it."""
        self._is_set = True
        for waiter in self._waiters:
            if not waiter.done():
                waiter.set_result(None)

    def clear(self) -> None:
        """Clears the flag. Tasks that were woken still continue."""
        self._is_set = False

    async def wait(self) -> None:
        """Returns when the flag is set."""
        if self._is_set:
            return
        waiter = asyncio.get_running_loop().create_future()
        self._waiters += (waiter,)
        try:
            await waiter
        finally:
            self._waiters = tuple([other for other in self._waiters if other is not waiter])
