"""A SPDY connection of a client or server: opens and accepts streams, and sends and receives their frames.

Flow control: each side announces in SETTINGS how many unread bytes a stream may have, and reports what it has read.
moby/spdystream (kubectl, kubelet, containerd) has no windows and ignores such frames. So a peer that announces no
window gets as much as the link accepts, and if a peer sends too much, we stop reading the connection for a while.
Between two of our own endpoints, an unread stream does not block the others.
"""

import asyncio
from collections.abc import Mapping

from minik8s.kit.net.bytestream import ByteStream
from minik8s.kit.process.log import get_logger
from minik8s.kit.spdy import frames, headers
from minik8s.kit.spdy.frames import ControlFrame, DataFrame, GoAwayStatus, ResetStatus, SpdyProtocolError
from minik8s.kit.spdy.limits import SpdyLimits
from minik8s.kit.spdy.stream import SpdyStream
from minik8s.kit.spdy.write_buffer import SpdyWriteBuffer

log = get_logger(__name__)

_REPLY_BLOCK_OFFSET = 4  # In SYN_REPLY and HEADERS, the header block follows the stream ID.
_SYN_STREAM_BLOCK_OFFSET = 10  # In SYN_STREAM, it follows two stream IDs and the priority.
_WINDOW_DELTA_OFFSET = 4  # In WINDOW_UPDATE, the number of bytes follows the stream ID.


class SpdyConnection:
    """A SPDY connection with many streams on one `link`.

    It transfers nothing until a task of the caller executes `run`.
    """

    def __init__(self, link: ByteStream, *, is_client: bool, limits: SpdyLimits | None = None) -> None:
        self.peer_window_bytes: int | None = None  # None while the peer has announced no window
        self._link = link
        self._limits = limits or SpdyLimits()
        self.streams_max = self._limits.streams_max  # A session that needs more may raise it.
        self._write_buffer = SpdyWriteBuffer(link)
        self._encoder = headers.HeaderBlockEncoder()
        self._decoder = headers.HeaderBlockDecoder()
        self._streams: dict[int, SpdyStream] = {}
        self._overfull_stream_ids: set[int] = set()
        """Streams with more unread data than their window."""
        self._may_receive = asyncio.Event()
        self._may_receive.set()
        self._unaccepted_streams: asyncio.Queue[SpdyStream | None] = asyncio.Queue()  # None marks the end.
        self._next_id = 1 if is_client else 2
        self._last_peer_id = 0
        self._is_closing = False
        self._is_peer_leaving = False
        self._is_active = False
        self._ended = asyncio.Event()
        self._write_buffer.put(frames.encode_initial_window(self._limits.window_bytes))

    async def run(self) -> None:
        """Sends and receives frames until either side closes the connection. Never raises because of the peer.

        Call it once.
        """
        try:
            async with asyncio.TaskGroup() as group:
                sending = group.create_task(self._write_buffer.run())
                sending.add_done_callback(lambda _: self._ended.set())
                receiving = group.create_task(self._receive_frames())
                await self._wait_until_closed()
                receiving.cancel()
                self._write_buffer.end()
                await asyncio.wait([sending], timeout=self._limits.close_timeout_s)
                sending.cancel()
        finally:
            self._is_closing = True
            self._write_buffer.end()
            for stream in list(self._streams.values()):
                stream.abort_with_reason("the connection is closed")
            self._unaccepted_streams.put_nowait(None)
            await self._link.close()

    async def open_stream(self, headers: Mapping[str, str]) -> SpdyStream:
        """Opens a stream, and returns it when the peer has accepted it. Raises ConnectionError."""
        if self._is_closing or self._is_peer_leaving:
            raise ConnectionResetError("the connection is closed")
        stream = self._streams[self._next_id] = SpdyStream(self, self._next_id, headers)
        self._next_id += 2
        self.send(frames.encode_syn_stream(stream.id, self._encoder.encode(headers)))
        try:
            await stream.wait_for_reply()
        except asyncio.CancelledError:
            stream.reset_unless_finished(ResetStatus.CANCEL)
            raise
        return stream

    async def accept_stream(self) -> SpdyStream | None:
        """Returns the next stream that the peer has opened; None if the connection is closed."""
        stream = await self._unaccepted_streams.get()
        if stream is None:
            self._unaccepted_streams.put_nowait(None)  # for the next caller
        return stream

    def close(self) -> None:
        """Resets open streams and sends GOAWAY. `run` ends when the peer has closed, too. Can be called twice.

        Data of finished streams still arrives if the peer reads it in time.
        """
        if self._is_closing:
            return
        self._is_closing = True
        for stream in list(self._streams.values()):
            stream.reset_unless_finished(ResetStatus.CANCEL)
        self._overfull_stream_ids.clear()
        self._may_receive.set()
        self._write_buffer.put(frames.encode_goaway(self._last_peer_id, GoAwayStatus.OK))
        if self._is_peer_leaving:
            self._ended.set()
        else:
            asyncio.get_running_loop().call_later(self._limits.close_timeout_s, self._ended.set)

    # Methods for streams.

    async def wait_until_writable(self) -> None:
        await self._write_buffer.wait_until_writable()

    def send(self, frame: bytes) -> None:
        self._is_active = True
        self._write_buffer.put(frame)

    def on_data_consumed(self, stream: SpdyStream, size_bytes: int) -> None:
        self._overfull_stream_ids.discard(stream.id)
        if not self._overfull_stream_ids:
            self._may_receive.set()
        if size_bytes and self.peer_window_bytes is not None and stream.id in self._streams:
            self.send(frames.encode_window_update(stream.id, size_bytes))

    def remove_stream(self, stream: SpdyStream) -> None:
        self._streams.pop(stream.id, None)
        if self._is_peer_leaving and not self._streams:
            self._ended.set()

    # Internal methods.

    async def _wait_until_closed(self) -> None:
        while not self._ended.is_set():
            self._is_active = False
            try:
                async with asyncio.timeout(self._limits.idle_s):
                    await self._ended.wait()
            except TimeoutError:
                if not self._is_active:
                    log.info("closing an idle SPDY connection", idle_s=self._limits.idle_s)
                    return

    async def _receive_frames(self) -> None:
        decoder = frames.FrameDecoder()
        try:
            while data := await self._link.read():
                self._is_active = True
                for frame in decoder.feed(data):
                    if isinstance(frame, DataFrame):
                        self._on_data(frame)
                    else:
                        self._on_control_frame(frame)
                if self._write_buffer.unsent_bytes > self._limits.unsent_bytes_max:
                    raise SpdyProtocolError("the peer does not read the responses")
                await self._may_receive.wait()
        except SpdyProtocolError as error:
            log.warning("closing a SPDY connection", why=str(error))
            self._write_buffer.put(frames.encode_goaway(self._last_peer_id, GoAwayStatus.PROTOCOL_ERROR))
        except OSError as error:
            log.debug("SPDY connection lost", error=str(error))
        self._ended.set()

    def _on_data(self, frame: DataFrame) -> None:
        stream = self._streams.get(frame.stream_id)
        if stream is None:
            first_unused_id = self._next_id if self._is_our_id(frame.stream_id) else self._last_peer_id + 1
            if frame.stream_id >= first_unused_id:
                raise SpdyProtocolError(f"data for stream {frame.stream_id}, which was never opened")
            return  # the stream has ended meanwhile
        stream.on_data(frame.payload, is_last=frame.is_last)
        if stream.unread_bytes > self._limits.window_bytes:
            self._overfull_stream_ids.add(stream.id)
            self._may_receive.clear()

    def _on_control_frame(self, frame: ControlFrame) -> None:
        match frame.kind:
            case frames.SYN_STREAM:
                self._on_syn_stream(frame)
            case frames.SYN_REPLY | frames.HEADERS:
                # The headers are not needed, but later blocks depend on the state of the decoder.
                self._decoder.decode(frame.payload[_REPLY_BLOCK_OFFSET:])
                if stream := self._streams.get(frame.uint31_at()):
                    stream.on_reply()
                    if frame.flags & frames.FIN:
                        stream.on_data(b"", is_last=True)
            case frames.RST_STREAM:
                if stream := self._streams.get(frame.uint31_at()):
                    stream.abort_with_reason("the stream was reset by the peer")
            case frames.WINDOW_UPDATE:
                if stream := self._streams.get(frame.uint31_at()):
                    stream.on_window_update(frame.uint31_at(_WINDOW_DELTA_OFFSET))
            case frames.SETTINGS:
                if (size_bytes := frames.parse_initial_window(frame)) is not None:
                    self.peer_window_bytes = size_bytes
                    for stream in self._streams.values():
                        stream.on_window_update(0)  # This wakes its writer, which then sees the new window.
            case frames.PING:
                if not self._is_our_id(frame.uint31_at()):
                    self._write_buffer.put(frames.encode_ping(frame.uint31_at()))
            case frames.GOAWAY:
                self._is_peer_leaving = True
                if self._is_closing or not self._streams:
                    self._ended.set()

    def _on_syn_stream(self, frame: ControlFrame) -> None:
        stream_headers = self._decoder.decode(frame.payload[_SYN_STREAM_BLOCK_OFFSET:])
        stream_id = frame.uint31_at()
        if self._is_our_id(stream_id) or stream_id in self._streams or not stream_id:
            raise SpdyProtocolError(f"the peer cannot open stream {stream_id}")
        self._last_peer_id = max(stream_id, self._last_peer_id)
        # Streams that were reset before they were accepted count, too.
        stream_count = max(len(self._streams), self._unaccepted_streams.qsize())
        if self._is_closing or stream_count >= self.streams_max:
            self._write_buffer.put(frames.encode_rst_stream(stream_id, ResetStatus.REFUSED_STREAM))
            return
        stream = self._streams[stream_id] = SpdyStream(self, stream_id, stream_headers)
        self._write_buffer.put(frames.encode_syn_reply(stream_id, self._encoder.encode({})))
        if frame.flags & frames.FIN:
            stream.on_data(b"", is_last=True)
        self._unaccepted_streams.put_nowait(stream)

    def _is_our_id(self, number: int) -> bool:
        """Whether this side chooses such IDs for streams and pings: odd ones as a client, even ones as a server."""
        return number % 2 == self._next_id % 2
