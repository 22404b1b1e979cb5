"""Delays the parsing of HTTP requests while the server is busy, for API Priority and Fairness.

Parsing and authenticating a request takes about as much time as handling it. So while the server is busy, the bytes of
a request wait here until it is the turn of its flow (`fairness.priority_and_fairness`). Its user is assumed to be that
of the previous request on the connection; `request_lifecycle` checks this later. The first request of a connection is
not delayed here, and neither are requests of connections that several users share.
"""

import asyncio
from typing import cast
from urllib.parse import parse_qsl, unquote

from aiohttp import web

from minik8s.api.errors import StatusError
from minik8s.api.request import Request
from minik8s.control.apiserver.fairness.priority_and_fairness import FairQueueing
from minik8s.control.apiserver.fairness.priority_level import QueuedRequest
from minik8s.control.apiserver.request.authorization import Attributes, attributes_from_request
from minik8s.control.apiserver.request.users import User
from minik8s.control.apiserver.request_lifecycle import is_long_running
from minik8s.control.apiserver.rest import routes

_HELD_BYTES_MAX = 64 * 1024  # buffered for a queued request; then reading from the socket pauses


class DeferredParsingProtocol(asyncio.Protocol):
    """Holds back the bytes of queued requests, as an asyncio protocol between a transport and `inside` (HTTP)."""

    def __init__(self, inside: asyncio.Protocol, gate: FairQueueing) -> None:
        self._inside = inside
        self._gate = gate
        self._transport: asyncio.Transport | None = None
        self._user: User | None = None  # the user of the last request
        self._is_shared = False  # whether several users send requests on this connection
        self._is_open = True  # whether bytes are passed on to the current request
        self._held: list[bytes] = []
        self._held_bytes = 0
        self._ticket: QueuedRequest | None = None
        self._timer: asyncio.TimerHandle | None = None

    def on_request_parsed(self, user: User) -> QueuedRequest | None:
        """Records the user of the request that was just parsed. Returns its ticket, if it was queued."""
        self._is_shared = self._is_shared or (self._user is not None and user.name != self._user.name)
        self._user = user
        if self._held:  # The queued bytes are the next request (pipelining).
            return None
        self._stop_timer()
        return self._ticket

    def on_response_sent(self, *, is_read: bool) -> None:
        """Records that a response was sent. If the request was read to its end, the next bytes are another request."""
        if not self._held:
            self._cancel_queued_request()
            self._is_open = not is_read

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Called by the event loop, like all methods below."""
        self._transport = cast(asyncio.Transport, transport)
        self._inside.connection_made(transport)

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        self._held.clear()
        self._cancel_queued_request()
        self._inside.connection_lost(exc)

    def data_received(self, data: bytes) -> None:
        if self._held:
            self._buffer_data(data)
        elif self._is_open or self._is_shared or not self._gate.is_busy or not self._enqueue_if_busy(data):
            self._is_open = True
            self._inside.data_received(data)

    def eof_received(self) -> bool | None:
        return self._inside.eof_received()

    def pause_writing(self) -> None:
        self._inside.pause_writing()

    def resume_writing(self) -> None:
        self._inside.resume_writing()

    def _enqueue_if_busy(self, data: bytes) -> bool:
        """Queues a request if necessary. Returns whether it must wait."""
        parsed = _parse_request_attributes(self._user, data) if self._user else None
        if parsed is None:
            return False
        intent, request = parsed
        if is_long_running(request) and intent.verb != "watch":
            return False
        self._buffer_data(data)
        self._ticket = self._gate.enqueue_unparsed_request(
            self._gate.flow_for_request(intent), intent, request, self._forward_buffered_data
        )
        self._timer = asyncio.get_running_loop().call_later(self._gate.wait_s, self._on_queue_timeout)
        return True

    def _buffer_data(self, data: bytes) -> None:
        self._held.append(data)
        self._held_bytes += len(data)
        if self._held_bytes > _HELD_BYTES_MAX and self._transport:
            self._transport.pause_reading()

    def _forward_buffered_data(self) -> None:
        """Passes the bytes of a request on to the HTTP protocol."""
        if not self._held:
            return
        data, self._held = b"".join(self._held), []
        if self._held_bytes > _HELD_BYTES_MAX and self._transport:
            self._transport.resume_reading()
        self._held_bytes, self._is_open = 0, True
        self._inside.data_received(data)

    def _on_queue_timeout(self) -> None:
        """Handles a request that was queued for too long, by passing it on to be rejected.

        If the bytes were not a request, its seat is freed.
        """
        assert self._ticket
        self._timer = None
        if self._held and not self._ticket.refusal:
            self._gate.reject_timed_out(self._ticket)
            self._forward_buffered_data()
        else:
            self._cancel_queued_request()

    def _cancel_queued_request(self) -> None:
        self._stop_timer()
        if self._ticket:
            self._gate.cancel_queued(self._ticket)
            self._ticket = None

    def _stop_timer(self) -> None:
        if self._timer:
            self._timer.cancel()
            self._timer = None


def deferred_protocol_of_request(http: web.Request) -> DeferredParsingProtocol | None:
    """Returns the DeferredParsingProtocol of a request, or None if requests are not delayed."""
    deferred = http.transport.get_protocol() if http.transport else None
    return deferred if isinstance(deferred, DeferredParsingProtocol) else None


def _parse_request_attributes(user: User, data: bytes) -> tuple[Attributes, Request | None] | None:
    """Parses the first line of a request into its attributes. Returns None if the headers are incomplete or invalid."""
    first, _, rest = data.partition(b"\r\n")
    words = first.decode("latin-1").split(" ")
    if len(words) != 3 or b"\r\n\r\n" not in rest:
        return None
    method, (path, _, query) = words[0], words[1].partition("?")
    try:
        request = routes.parse(method, unquote(path), dict(parse_qsl(query, keep_blank_values=True)) if query else {})
    except (StatusError, ValueError):
        return None
    return (
        attributes_from_request(user, request) if request else Attributes(user, method.lower(), path=unquote(path))
    ), request
