"""Sends the events of new revisions to all waiting watch streams in one pass of the event loop.

Waking the task of each stream costs more than sending its event. So that task is woken only for what may have to wait:
a large revision, a slow client, or a check of permissions. The responses are the same either way.
"""

from asyncio import get_running_loop
from collections.abc import Callable
from functools import partial

from minik8s.store.services.watch_stream import SharedReads, WatchStream
from minik8s.store.state.response_body import Body

_TrySend = Callable[[list[Body]], bool]


class WatchFanOut:
    """The streams of one member that have new events."""

    def __init__(self) -> None:
        self._due: dict[WatchStream, _TrySend] = {}

    def add_stream(self, stream: WatchStream, try_send: _TrySend) -> None:
        """Take over the new events of a stream. `try_send` sends all responses at once, or none and returns False."""
        stream.on_events = partial(self._schedule, get_running_loop().call_soon, stream, try_send)

    def _schedule(self, call_soon: Callable[..., object], stream: WatchStream, try_send: _TrySend) -> None:
        if not self._due:
            call_soon(self._send_events)
        self._due[stream] = try_send

    def _send_events(self) -> None:
        due = self._due
        self._due = {}
        reads = SharedReads()
        for stream, try_send in due.items():
            stream.send_or_wake(try_send, reads)
