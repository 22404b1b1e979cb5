"""Limits the requests that a component has in flight, so that they wait in the component and not in the API server.

Each verb and resource has its own limit: thousands of new pods delay neither a Lease nor a deletion. A request that is
slow for a reason of its own, such as a webhook, stops to count after a second, so that it does not hold up the others.
There is room for only a few of those: if the server is the reason, more requests would make it slower still.
"""

import asyncio
from collections import deque

IN_FLIGHT_MAX = 16  # for each verb and resource
COUNTED_S = 1.0
SLOW_FACTOR = 4
"""With slow requests, the number in flight grows to this multiple of the limit."""

Turn = asyncio.Future[None]


class InFlightLimit:
    """Lets the requests with one verb and resource begin in the order of their arrival, at most `limit` at a time."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._begun_s: dict[Turn, float] = {}  # of the requests that count, the oldest first
        self._slow: set[Turn] = set()
        self._waiting: deque[Turn] = deque()
        self._timer: asyncio.TimerHandle | None = None

    async def acquire(self) -> Turn:
        """Wait until a request may begin. Pass the result to `release` when it has ended."""
        turn: Turn = asyncio.get_running_loop().create_future()
        self._waiting.append(turn)
        self._admit()
        try:
            await turn
        except asyncio.CancelledError:
            self.release(turn)
            raise
        return turn

    def release(self, turn: Turn) -> None:
        """Let the next request begin."""
        self._begun_s.pop(turn, None)
        self._slow.discard(turn)
        self._admit()

    def _admit(self) -> None:
        if not self._waiting:
            return
        loop = self._waiting[0].get_loop()
        while self._waiting and len(self._begun_s) < self._limit:
            if not (turn := self._waiting.popleft()).cancelled():
                self._begun_s[turn] = loop.time()
                turn.set_result(None)
        if self._waiting and self._timer is None and self._has_room_for_slow():
            oldest, begun_s = next(iter(self._begun_s.items()))
            self._timer = loop.call_at(begun_s + COUNTED_S, self._stop_counting, oldest)

    def _stop_counting(self, turn: Turn) -> None:
        self._timer = None
        if turn in self._begun_s:
            del self._begun_s[turn]
            self._slow.add(turn)
        self._admit()

    def _has_room_for_slow(self) -> bool:
        return len(self._slow) < (SLOW_FACTOR - 1) * self._limit
