"""Notices an API server that keeps a client's requests waiting, long before their timeout does. For `transport_grpc`.

A server that is frozen, cut off from the store or overloaded resets no connection. So a server counts as stalled when
it has had requests for a while, and has responded to none. That steers new ones elsewhere, and raises a doubt.
"""

import asyncio
from collections.abc import Callable

_STALLED_AFTER_S = 0.25


class ServerResponsiveness:
    """Whether one API server responds to a client's requests. Calls `on_stall` whenever it becomes stalled."""

    def __init__(self, on_stall: Callable[[], None]) -> None:
        self.is_stalled = False
        self._on_stall = on_stall
        self._requests = 0
        self._timer: asyncio.TimerHandle | None = None

    def begin_request(self) -> None:
        """Record that a request is sent to the server."""
        self._requests += 1
        if self._requests == 1:
            self._start_timer()

    def end_request(self, *, has_response: bool) -> None:
        """Record the end of a request. When none waits any more, the server is not stalled."""
        self._requests -= 1
        if self._timer and (has_response or not self._requests):
            self._timer.cancel()
            self.is_stalled = False
            if self._requests:
                self._start_timer()

    def _start_timer(self) -> None:
        self._timer = asyncio.get_running_loop().call_later(_STALLED_AFTER_S, self._mark_stalled)

    def _mark_stalled(self) -> None:
        self.is_stalled = True
        self._on_stall()
