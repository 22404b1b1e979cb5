"""An HTTP/2 connection of a gRPC client to our server (RFC 9113): reads frames, starts calls, and writes the responses.

All frames of one pass of the event loop are sent in one write. A client that violates the protocol, floods the server
or does not read responses is disconnected with a reason. `RpcLimits` limits the memory that it can occupy.
"""

import asyncio
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from functools import partial
from typing import Any, cast

from minik8s.kit.process.log import get_logger
from minik8s.kit.rpc import frames, headers
from minik8s.kit.rpc.call_statistics import CallStatistics
from minik8s.kit.rpc.frame_reader import FrameReader, NotHttp2
from minik8s.kit.rpc.frames import ErrorCode, Http2ConnectionError
from minik8s.kit.rpc.header_cache import HEADER_LIST_BYTES_MAX
from minik8s.kit.rpc.keepalive import KeepAlive
from minik8s.kit.rpc.limits import RpcLimits
from minik8s.kit.rpc.methods import Resolve, StreamingMethod, always_failing_method, run_streaming, run_unary
from minik8s.kit.rpc.server_call import ServerCall
from minik8s.kit.rpc.status import RpcError, StatusCode
from minik8s.kit.rpc.write_buffer import BufferedConnection, WriteBuffer

log = get_logger(__name__)

RECONNECT_PAUSE_S = 0.25
_CLOSE_AFTER_HAND_BACK_S = 1.0  # The client closes first. A reset could make it miss the GOAWAY.
_CREDIT_BYTES = 1 << 30  # The window of the connection is reopened after this many bytes.
_SIGN_OF_LIFE_S = 0.5  # between two pings to a client whose data is not being read
_CALL_BYTES = 16 << 10  # about the memory of a call in progress, besides its request
_REFUSE_METADATA = always_failing_method(
    RpcError(StatusCode.RESOURCE_EXHAUSTED, f"the metadata is too large: the limit is {HEADER_LIST_BYTES_MAX} bytes")
)


@dataclass(slots=True)
class ReconnectPause:
    """Delays the new connections of a server that has handed back a call, so that the client prefers other servers."""

    until_s: float = 0.0


@dataclass(slots=True)
class OpenCalls:
    """Counts the calls on all connections of a server, and the received data that no method has read."""

    count: int = 0
    held_bytes: int = 0


class ServerConnection(BufferedConnection):
    """The connection of one client to a gRPC server.

    `fallback` creates the protocol for clients that do not use HTTP/2, if any.
    """

    def __init__(
        self,
        resolve: Resolve,
        limits: RpcLimits,
        connections: set[ServerConnection],
        fallback: Callable[[], asyncio.Protocol] | None = None,
        pause: ReconnectPause | None = None,
        statistics: CallStatistics | None = None,
        open_calls: OpenCalls | None = None,
    ) -> None:
        self._open_calls = open_calls or OpenCalls()
        self.statistics = statistics or CallStatistics()
        self.calls: dict[int, ServerCall] = {}
        self.closed = asyncio.Event()
        self.peer_certificate = b""
        """See `ServerCall`."""
        self.peer_host = ""
        self._resolve = resolve
        self.limits = limits
        self._connections = connections
        self._fallback = fallback
        self._transport: asyncio.Transport
        self._keepalive: KeepAlive
        self._loop = asyncio.get_running_loop()
        self._decoder = headers.RequestHeaderDecoder(limits.unique_metadata)
        self._frame_reader = FrameReader()
        self._last_stream_id = 0
        self._credit = 0
        """How many received bytes were not yet returned to the window of the connection."""
        self._held_bytes = 0
        """The size of the received data that no method has read."""
        self._running_bytes = 0
        """The estimated memory of the unary calls in progress."""
        self._is_sign_of_life_due = False
        self._handler_tasks: set[asyncio.Task[None]] = set()
        self._is_going_away = False
        self._pause = pause or ReconnectPause()
        self._paused_until_s = self._pause.until_s
        self._handed_back: set[int] = set()
        """The IDs of the streams that are handed back in this pass of the event loop."""

    # Callbacks of the transport.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)  # uvloop's transports only have the methods, not the type
        tls = transport.get_extra_info("ssl_object")
        self.peer_certificate = (tls and tls.getpeercert(binary_form=True)) or b""
        peer = transport.get_extra_info("peername")
        self.peer_host = str(peer[0]) if isinstance(peer, tuple) else ""  # empty for unix sockets
        self._connections.add(self)
        self.write_buffer = WriteBuffer(self._transport, self.limits.unsent_bytes_max)
        self._keepalive = KeepAlive(self.limits, self.write_buffer, self.abort, self._is_reading)

    def connection_lost(self, error: Exception | None) -> None:
        self._connections.discard(self)
        self._keepalive.stop()
        self.closed.set()
        for call in list(self.calls.values()):
            call.cancel_handler()

    def data_received(self, data: bytes) -> None:
        self._keepalive.heard_s = self._loop.time()
        try:
            if not self._frame_reader.has_preface:
                if self._paused_until_s > self._loop.time():
                    self._transport.pause_reading()
                    self._loop.call_at(self._paused_until_s, self._end_pause, data)
                    return
                rest = self._frame_reader.take_preface(data)
                if rest is None:
                    return
                data = rest
                self._send_initial_settings()
            for kind, flags, stream_id, payload in self._frame_reader.feed(data):
                if kind == frames.DATA:
                    self._on_data(stream_id, flags, payload)
                elif kind == frames.HEADERS:
                    self._on_headers(stream_id, flags, payload)
                else:
                    self._on_control_frame(kind, stream_id, flags, payload)
        except NotHttp2 as error:
            if self._fallback:
                self._hand_over_transport(self._fallback(), error.data)
            else:
                self._close_with_error(Http2ConnectionError(ErrorCode.PROTOCOL_ERROR, str(error)))
        except Http2ConnectionError as error:
            self._close_with_error(error)

    def _end_pause(self, data: bytes) -> None:
        self._paused_until_s = 0.0
        if not self._transport.is_closing():
            self._transport.resume_reading()
            self.data_received(data)

    def _send_initial_settings(self) -> None:
        settings = {
            frames.MAX_CONCURRENT_STREAMS: self.limits.calls_max,
            frames.INITIAL_WINDOW_SIZE: self.limits.window_bytes,
            frames.MAX_HEADER_LIST_SIZE: HEADER_LIST_BYTES_MAX,
        }
        largest_window = frames.encode_window_update(0, frames.WINDOW_MAX - frames.WINDOW_DEFAULT)
        self.write_buffer.send(frames.encode_settings(settings) + largest_window)
        self._keepalive.start()

    def _hand_over_transport(self, protocol: asyncio.Protocol, data: bytes) -> None:
        self._connections.discard(self)
        self._keepalive.stop()
        self.closed.set()
        self._transport.set_protocol(protocol)
        protocol.connection_made(self._transport)
        protocol.data_received(data)

    def _on_headers(self, stream_id: int, flags: int, block: bytes) -> None:
        if stream_id % 2 == 0:  # The streams of clients have odd IDs.
            raise Http2ConnectionError(ErrorCode.PROTOCOL_ERROR, f"a client cannot open stream {stream_id}")
        call = self.calls.get(stream_id)
        if call or stream_id <= self._last_stream_id:
            self._on_request_trailers(call, flags, block)
            return

        head = self._decoder.decode(block)
        self._last_stream_id = stream_id
        if self._handed_back:  # The GOAWAY that is about to be sent covers this later stream, too.
            self._handed_back.add(stream_id)
            return
        # Cancelled calls count until their methods have ended, which prevents rapid-reset attacks.
        is_full = max(len(self.calls), len(self._handler_tasks)) >= self.limits.calls_max
        if self._is_going_away or is_full or self._open_calls.count >= self.limits.server_calls_max:
            self.write_buffer.send(frames.encode_rst_stream(stream_id, ErrorCode.REFUSED_STREAM))
            return
        if head.http_status != 200:
            self._send_http_error(stream_id, head.http_status)
            return

        method = _REFUSE_METADATA if head.is_too_large else self._resolve(head)
        self._open_calls.count += 1
        call = self.calls[stream_id] = ServerCall(self, stream_id, head)
        if head.timeout_s is not None:
            call.timer = self._loop.call_later(head.timeout_s, self._on_deadline_exceeded, call)
        if isinstance(method, StreamingMethod):
            self._start_call_task(call, run_streaming(method, call))
        else:
            call.unary = partial(run_unary, method, call)
        if flags & frames.END_STREAM:
            self._on_request_end(call)

    def _on_request_trailers(self, call: ServerCall | None, flags: int, block: bytes) -> None:
        """Handles a further header block of a stream, which may only end its request."""
        self._decoder.decode_and_discard(block)
        if call is None:
            return  # the call has ended meanwhile
        if not flags & frames.END_STREAM:
            raise Http2ConnectionError(ErrorCode.PROTOCOL_ERROR, "a second header block within a call")
        self._on_request_end(call)

    def _send_http_error(self, stream_id: int, status: int) -> None:
        flags = frames.END_HEADERS | frames.END_STREAM
        self.write_buffer.send(frames.encode_frame(frames.HEADERS, flags, stream_id, headers.encode_http_error(status)))
        self.write_buffer.send(frames.encode_rst_stream(stream_id, ErrorCode.NO_ERROR))

    def _on_data(self, stream_id: int, flags: int, payload: bytes) -> None:
        size = len(payload)
        self._credit += size
        if self._credit >= _CREDIT_BYTES:
            self.write_buffer.send(frames.encode_window_update(0, self._credit))
            self._credit = 0
        call = self.calls.get(stream_id)
        if call is None:
            if stream_id > self._last_stream_id or stream_id % 2 == 0:
                raise Http2ConnectionError(ErrorCode.PROTOCOL_ERROR, f"data for stream {stream_id}, which is not open")
            return  # the call has ended meanwhile
        if call.is_half_closed:
            raise Http2ConnectionError(ErrorCode.STREAM_CLOSED, "data after the end of a request")
        call.credit += size
        if call.credit > self.limits.window_bytes:
            raise Http2ConnectionError(ErrorCode.FLOW_CONTROL_ERROR, "more data than the window allows")
        try:
            call.on_data(frames.strip_padding(payload, flags))
        except RpcError as error:
            call.end(error)
            call.cancel_handler()
            return
        if flags & frames.END_STREAM:
            self._on_request_end(call)
            self._update_unread_bytes(call)
        else:
            self.refill_window(call)
        if self._held_bytes > self.limits.held_bytes_max:
            raise Http2ConnectionError(ErrorCode.ENHANCE_YOUR_CALM, "incomplete requests are too large")
        if self._open_calls.held_bytes > self.limits.server_held_bytes_max and call.held_bytes > _CALL_BYTES:
            call.end(RpcError(StatusCode.RESOURCE_EXHAUSTED, "too many requests: incomplete requests are too large"))
            call.cancel_handler()

    def _on_request_end(self, call: ServerCall) -> None:
        """Handles the end of a request. Starts the method of a unary call."""
        call.half_close()
        unary = call.unary
        call.unary = None  # It refers to the call, which only the garbage collector would free.
        if unary:
            try:
                message = call.unary_request()
            except RpcError as error:
                call.end(error)
                return
            size_bytes = len(message) + _CALL_BYTES if self.limits.running_bytes_max else 0
            self._start_call_task(call, unary(message), size_bytes)

    def _count_running_bytes(self, change: int) -> None:
        """Leaves further requests with the client while the calls in progress take too much memory."""
        bytes_max = self.limits.running_bytes_max
        was_reading = self._running_bytes <= bytes_max
        self._running_bytes += change
        should_read = self._running_bytes <= bytes_max
        if should_read == was_reading or self.closed.is_set() or self._transport.is_closing():
            return
        if was_reading:
            self._transport.pause_reading()
            self._schedule_sign_of_life()
        else:
            self._transport.resume_reading()

    def _schedule_sign_of_life(self) -> None:
        if not self._is_sign_of_life_due:
            self._is_sign_of_life_due = True
            self._loop.call_later(_SIGN_OF_LIFE_S, self._send_sign_of_life)

    def _send_sign_of_life(self) -> None:
        """Pings a client whose own pings are not read, as it would otherwise take the server for dead."""
        self._is_sign_of_life_due = False
        if not self._is_reading() and not self.closed.is_set():
            self.write_buffer.send(frames.encode_frame(frames.PING, 0, 0, bytes(8)))
            self._schedule_sign_of_life()

    def _is_reading(self) -> bool:
        return self._running_bytes <= self.limits.running_bytes_max

    def _on_control_frame(self, kind: int, stream_id: int, flags: int, payload: bytes) -> None:
        match kind:
            case frames.SETTINGS if not flags & frames.ACK:
                values = frames.parse_settings(payload)
                # Acknowledge first, as the client applies the new window to the data after this frame.
                self.write_buffer.send_control_reply(frames.encode_frame(frames.SETTINGS, frames.ACK, 0))
                self.write_buffer.on_settings(values, self.calls.values())
            case frames.WINDOW_UPDATE:
                self.write_buffer.on_window_update(stream_id, payload, self.calls.get(stream_id))
            case frames.RST_STREAM:
                if stream_id == 0 or stream_id > self._last_stream_id or len(payload) != 4:
                    raise Http2ConnectionError(ErrorCode.PROTOCOL_ERROR, "RST_STREAM for a stream that is not open")
                if call := self.calls.get(stream_id):
                    call.cancel_handler()
            case frames.PING if not flags & frames.ACK:
                if len(payload) != 8:
                    raise Http2ConnectionError(ErrorCode.FRAME_SIZE_ERROR, "a PING of a length other than 8")
                self._keepalive.on_ping()
                self.write_buffer.send_ping_ack(payload)
            case frames.PUSH_PROMISE:
                raise Http2ConnectionError(ErrorCode.PROTOCOL_ERROR, "a client cannot push")
            case frames.GOAWAY:
                self._is_going_away = True  # the client opens no new streams; running calls continue

    # Methods for calls.

    def refill_window(self, call: ServerCall) -> None:
        """Reopens the client's window, unless the method reads too slowly."""
        self._update_unread_bytes(call)
        window_bytes = self.limits.window_bytes
        is_half_used = call.credit * 2 >= window_bytes
        if is_half_used and call.unread_bytes < window_bytes and not call.is_half_closed:
            if not call.is_closed:
                self.write_buffer.send(frames.encode_window_update(call.stream_id, call.credit))
            call.credit = 0

    def _update_unread_bytes(self, call: ServerCall) -> None:
        """Updates the total size of the unread data. Calls that have ended do not count."""
        if not call.is_closed:
            held_bytes = call.buffered_bytes
            self._held_bytes += held_bytes - call.held_bytes
            self._open_calls.held_bytes += held_bytes - call.held_bytes
            call.held_bytes = held_bytes

    def remove_call(self, call: ServerCall) -> None:
        """Removes a call that has ended."""
        if self.calls.pop(call.stream_id, None):
            self._open_calls.count -= 1
            self._held_bytes -= call.held_bytes
            self._open_calls.held_bytes -= call.held_bytes
            self.write_buffer.remove_stream(call.stream_id)
            if self._is_going_away and not self.calls:
                self._loop.call_soon(self._flush_and_close)

    def hand_back(self, call: ServerCall, why: str) -> None:
        """Tells the client that a call was not processed, together with the others of this pass of the event loop."""
        if not self._handed_back:
            self._loop.call_soon(self._refuse_handed_back, why)
        self._handed_back.add(call.stream_id)
        call.close()

    def _refuse_handed_back(self, why: str) -> None:
        """Tells the client which calls were not processed: by a GOAWAY where possible, and otherwise by resets.

        Clients repeat all calls after the last one that a GOAWAY names, but only some repeat a refused stream.
        """
        stream_ids = self._handed_back
        self._handed_back = set()
        last_id = self._last_stream_id
        if not self._is_going_away:
            self._is_going_away = True
            self._pause.until_s = self._loop.time() + RECONNECT_PAUSE_S
            while last_id in stream_ids:
                last_id -= 2  # to the client's previous stream
            self.write_buffer.send(frames.encode_goaway(max(last_id, 0), ErrorCode.NO_ERROR, why))
        for stream_id in sorted(stream_ids):
            if stream_id <= last_id:
                self.write_buffer.send(frames.encode_rst_stream(stream_id, ErrorCode.REFUSED_STREAM))
        if not self.calls:
            self._loop.call_later(_CLOSE_AFTER_HAND_BACK_S, self._flush_and_close)

    # Methods for the server.

    def go_away(self) -> None:
        """Refuses new calls, and closes the connection when the running calls have ended."""
        if not self._is_going_away:
            self._is_going_away = True
            self.write_buffer.send(frames.encode_goaway(self._last_stream_id, ErrorCode.NO_ERROR))
        if not self.calls:
            self._flush_and_close()

    def abort(self) -> None:
        """Closes the connection at once."""
        self._transport.abort()

    # Internal methods.

    def _flush_and_close(self) -> None:
        self.write_buffer.flush()
        if not self._transport.is_closing():  # asyncio ignores the abort of a TLS transport that was closed twice.
            self._transport.close()

    def _start_call_task(self, call: ServerCall, work: Coroutine[Any, Any, None], size_bytes: int = 0) -> None:
        call.task = task = self._loop.create_task(work)
        self._handler_tasks.add(task)
        if size_bytes:
            self._count_running_bytes(size_bytes)
            task.add_done_callback(partial(self._on_counted_call_done, size_bytes))
        else:
            task.add_done_callback(self._handler_tasks.discard)

    def _on_counted_call_done(self, size_bytes: int, task: asyncio.Task[None]) -> None:
        self._handler_tasks.discard(task)
        self._count_running_bytes(-size_bytes)

    def _on_deadline_exceeded(self, call: ServerCall) -> None:
        call.end(RpcError(StatusCode.DEADLINE_EXCEEDED, "context deadline exceeded"))
        if not call.is_closed:
            # The response is still waiting for the client's window.
            self.write_buffer.send(frames.encode_rst_stream(call.stream_id, ErrorCode.CANCEL))
        call.cancel_handler()

    def _close_with_error(self, error: Http2ConnectionError) -> None:
        log.warning(
            "closing the connection of a gRPC client",
            peer=str(self._transport.get_extra_info("peername")),
            why=error.why,
        )
        self.write_buffer.send(frames.encode_goaway(self._last_stream_id, error.code, error.why))
        self._flush_and_close()
