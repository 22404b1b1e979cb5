"""An HTTP/2 connection of a gRPC client to one server. A `Channel` opens and closes it.

It is ready after the server has sent its settings. Until then a server may still reject our certificate, and it would
be unknown whether a call was processed. When the connection ends, each running call gets an error that says whether the
server can have processed it.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from typing import cast

from minik8s.kit.crypto.presented_certificate import has_outdated_certificate
from minik8s.kit.process.log import get_logger
from minik8s.kit.rpc import frames, headers
from minik8s.kit.rpc.client_call import ClientCall
from minik8s.kit.rpc.frame_reader import FrameReader
from minik8s.kit.rpc.frames import ErrorCode, Http2ConnectionError
from minik8s.kit.rpc.header_cache import ANSWER_CACHE_BYTES_MAX, ANSWER_LIST_BYTES_MAX, HeaderDecoder
from minik8s.kit.rpc.keepalive import KeepAlive
from minik8s.kit.rpc.limits import RpcLimits
from minik8s.kit.rpc.status import CallNotProcessed, RpcError, StatusCode
from minik8s.kit.rpc.write_buffer import BufferedConnection, WriteBuffer

log = get_logger(__name__)

_WINDOW_UPDATE_BYTES = 1 << 30  # Received bytes are returned to the connection's window when they reach half of it.
_STREAM_ID_MAX = frames.WINDOW_MAX
_STATUS_BY_HTTP2_ERROR = {
    ErrorCode.REFUSED_STREAM: StatusCode.UNAVAILABLE,
    ErrorCode.CANCEL: StatusCode.CANCELLED,
    ErrorCode.ENHANCE_YOUR_CALM: StatusCode.RESOURCE_EXHAUSTED,
}
"""The gRPC status for an HTTP/2 error code of a reset stream; INTERNAL for all others."""


class ClientConnection(BufferedConnection):
    """An HTTP/2 connection of a gRPC client to one server. `name` is the server's name in error messages."""

    def __init__(self, name: str, limits: RpcLimits, on_silence: Callable[[], None] = lambda: None) -> None:
        self.limits = limits
        self._on_silence = on_silence
        self.is_open = False
        """Whether it accepts new calls."""
        self.ready: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        """Done when it first accepts calls. Fails with ConnectionError if the connection cannot be used."""
        self.has_pinged_too_often = False
        self._name = name
        self._transport: asyncio.Transport
        self._keepalive: KeepAlive
        self._loop = asyncio.get_running_loop()
        self._decoder = HeaderDecoder(
            headers.parse_response_headers, ANSWER_LIST_BYTES_MAX, cache_bytes_max=ANSWER_CACHE_BYTES_MAX
        )
        self._frame_reader = FrameReader(ANSWER_LIST_BYTES_MAX)
        self._calls: dict[int, ClientCall] = {}
        self._next_id = 1
        self._calls_max = 0
        self._slot_waiters: deque[asyncio.Future[None]] = deque()
        """Callers that wait because of the server's limit of concurrent calls."""
        self._unreturned_bytes = 0
        """How many received bytes were not yet returned to the window of the connection."""
        self._close_reason = "the server closed the connection"
        self._lost = asyncio.Event()

    # Callbacks of the transport.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)  # uvloop's transports only have the methods, not the type
        self.write_buffer = WriteBuffer(self._transport, self.limits.unsent_bytes_max)
        self._keepalive = KeepAlive(
            self.limits,
            self.write_buffer,
            self._abort_unresponsive,
            matters=lambda: bool(self._calls),
            on_silence=self._on_silence,
        )
        settings = {frames.ENABLE_PUSH: 0, frames.INITIAL_WINDOW_SIZE: self.limits.window_bytes}
        largest_window = frames.encode_window_update(0, frames.WINDOW_MAX - frames.WINDOW_DEFAULT)
        self.write_buffer.send(frames.PREFACE + frames.encode_settings(settings) + largest_window)

    def connection_lost(self, error: Exception | None) -> None:
        self.is_open = False
        self._lost.set()
        self._keepalive.stop()
        message = f"{self._name}: {error or self._close_reason}"
        if not self.ready.done():
            self.ready.set_exception(ConnectionError(message))
            self.ready.exception()  # Marks it as retrieved: its caller may have been cancelled.
        for call in list(self._calls.values()):
            call.end(RpcError(StatusCode.UNAVAILABLE, message))
        self._wake_waiting_callers()

    def data_received(self, data: bytes) -> None:
        self._keepalive.heard_s = self._loop.time()
        try:
            for kind, flags, stream_id, payload in self._frame_reader.feed(data):
                if kind == frames.DATA:
                    self._on_data(stream_id, flags, payload)
                elif kind == frames.HEADERS:
                    response = self._decoder.decode(payload)
                    if call := self._calls.get(stream_id):
                        call.on_headers(response, is_last=bool(flags & frames.END_STREAM))
                else:
                    self._on_control_frame(kind, stream_id, flags, payload)
        except Http2ConnectionError as error:
            self._close_reason = f"the server broke the protocol: {error.why}"
            self.write_buffer.send(frames.encode_goaway(0, error.code, error.why))
            self._flush_and_close()

    def _on_data(self, stream_id: int, flags: int, payload: bytes) -> None:
        size = len(payload)
        self._unreturned_bytes += size
        if self._unreturned_bytes >= _WINDOW_UPDATE_BYTES:
            self.write_buffer.send(frames.encode_window_update(0, self._unreturned_bytes))
            self._unreturned_bytes = 0
        if call := self._calls.get(stream_id):  # otherwise the call has ended meanwhile
            call.on_data(frames.strip_padding(payload, flags), size, is_last=bool(flags & frames.END_STREAM))

    def _on_control_frame(self, kind: int, stream_id: int, flags: int, payload: bytes) -> None:
        match kind:
            case frames.SETTINGS if not flags & frames.ACK:
                self._on_settings(frames.parse_settings(payload))
            case frames.WINDOW_UPDATE:
                self.write_buffer.on_window_update(stream_id, payload, self._calls.get(stream_id))
            case frames.RST_STREAM:
                if call := self._calls.get(stream_id):
                    call.end(_rst_stream_error(int.from_bytes(payload, "big")))
            case frames.PING if not flags & frames.ACK:
                self.write_buffer.send_ping_ack(payload)
            case frames.PUSH_PROMISE:
                raise Http2ConnectionError(ErrorCode.PROTOCOL_ERROR, "an unexpected server push")
            case frames.GOAWAY:
                self._on_goaway(payload)

    def _on_settings(self, values: dict[int, int]) -> None:
        self.write_buffer.send_control_reply(frames.encode_frame(frames.SETTINGS, frames.ACK, 0))
        self.write_buffer.on_settings(values, self._calls.values())
        if not self.ready.done():
            self._calls_max = frames.WINDOW_MAX  # the default without a limit from the server
            self.is_open = True
            self._keepalive.start()
            self.ready.set_result(None)
        self._calls_max = values.get(frames.MAX_CONCURRENT_STREAMS, self._calls_max)
        self._wake_waiting_callers()

    def _on_goaway(self, payload: bytes) -> None:
        """Stops new calls.

        Running calls continue, except those that the server has not processed, which can be retried elsewhere.
        """
        last_stream_id = int.from_bytes(payload[:4], "big") & _STREAM_ID_MAX
        code = int.from_bytes(payload[4:8], "big")
        reason = payload[8:].decode(errors="replace")

        self.is_open = False
        self.has_pinged_too_often = reason == "too_many_pings"
        self._close_reason = f"the server is going away: {reason or 'no reason given'}"
        if code != ErrorCode.NO_ERROR:
            log.warning("server closes the connection", server=self._name, code=code, why=reason)

        for stream_id, call in list(self._calls.items()):
            if stream_id > last_stream_id:
                call.end(CallNotProcessed(StatusCode.UNAVAILABLE, self._close_reason))
        self._wake_waiting_callers()
        self._close_if_no_active_calls()

    # Methods for channels.

    @property
    def is_lost(self) -> bool:
        """Whether the connection is closed."""
        return self._lost.is_set()

    @property
    def has_call_slot(self) -> bool:
        """Whether the server accepts another call now."""
        return self.is_open and len(self._calls) < self._calls_max and not self._transport.is_closing()

    def has_outdated_certificate(self) -> bool:
        """Whether the client's certificate was renewed after this connection began."""
        return self.is_open and has_outdated_certificate(self._transport.get_extra_info("ssl_object"))

    def drain(self) -> None:
        """Accepts no more calls, and closes the connection after the running ones."""
        if self.is_open:
            self.is_open = False
            self._wake_waiting_callers()
            self._close_if_no_active_calls()

    async def wait_for_call_slot(self) -> None:
        """Waits until the server accepts another call. Raises CallNotProcessed if there will be none."""
        while not self.has_call_slot:
            if not self.is_open or self._transport.is_closing():
                raise CallNotProcessed(StatusCode.UNAVAILABLE, f"{self._name}: {self._close_reason}")
            has_slot = self._loop.create_future()
            self._slot_waiters.append(has_slot)
            try:
                await has_slot
            except asyncio.CancelledError:
                self._wake_waiting_callers()  # This caller may have been admitted already: admit another one instead.
                raise

    def begin_call(self, block: bytes) -> ClientCall:
        """Starts a call with these headers. Requires `has_call_slot`."""
        stream_id = self._next_id
        self._next_id += 2  # The streams of a client have odd IDs.
        if self._next_id > _STREAM_ID_MAX:
            self.is_open = False  # All stream IDs are used; the next call needs a new connection.
        call = self._calls[stream_id] = ClientCall(self, stream_id, block)
        return call

    async def abort(self) -> None:
        """Closes the connection at once; running calls fail."""
        self._close_reason = "the connection was closed"
        self._transport.abort()
        await self._lost.wait()

    # Methods for calls.

    def remove_call(self, call: ClientCall) -> None:
        """Removes a call that has ended."""
        self._calls.pop(call.stream_id, None)
        self.write_buffer.remove_stream(call.stream_id)
        if self._slot_waiters:
            self._wake_waiting_callers()
        if not self.is_open:
            self._close_if_no_active_calls()

    # Internal methods.

    def _wake_waiting_callers(self) -> None:
        """Wakes as many waiting callers as the server accepts calls; all of them if the connection is closing."""
        free_slots = self._calls_max - len(self._calls) if self.is_open else len(self._slot_waiters)
        while self._slot_waiters and free_slots > 0:
            waiter = self._slot_waiters.popleft()
            if not waiter.done():
                waiter.set_result(None)
                free_slots -= 1

    def _close_if_no_active_calls(self) -> None:
        if not self._calls and not self._transport.is_closing():
            self._loop.call_soon(self._flush_and_close)

    def _flush_and_close(self) -> None:
        self.is_open = False
        self.write_buffer.flush()
        if not self._transport.is_closing():  # asyncio ignores the abort of a TLS transport that was closed twice.
            self._transport.close()

    def _abort_unresponsive(self) -> None:
        self._close_reason = (
            "the server does not respond to pings" if self.ready.done() else "the server does not respond"
        )
        self._transport.abort()


def _rst_stream_error(code: int) -> RpcError:
    text = f"stream terminated by RST_STREAM with error code: {code}"
    if code == ErrorCode.REFUSED_STREAM:
        return CallNotProcessed(StatusCode.UNAVAILABLE, text)
    return RpcError(_STATUS_BY_HTTP2_ERROR.get(code, StatusCode.INTERNAL), text)  # type: ignore[call-overload]
