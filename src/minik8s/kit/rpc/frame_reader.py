"""Parses received HTTP/2 data: the connection preface, then frames, with header blocks joined. Pure."""

from collections.abc import Iterator
from typing import NamedTuple

from minik8s.kit.rpc import frames
from minik8s.kit.rpc.frames import ErrorCode, Http2ConnectionError
from minik8s.kit.rpc.header_cache import DECODED_LIST_BYTES_MAX

Frame = tuple[int, int, int, bytes]
"""Type, flags, stream ID, payload."""


class NotHttp2(Exception):
    """The peer does not speak HTTP/2. `data` is everything that it has sent."""

    def __init__(self, data: bytes) -> None:
        super().__init__("the client does not speak HTTP/2")
        self.data = data


class _PartialBlock(NamedTuple):
    """A header block whose last frame has not arrived."""

    stream_id: int
    first_flags: int
    data: bytearray


class FrameReader:
    """Parses the HTTP/2 data that one connection receives, in chunks of any size."""

    def __init__(self, list_bytes_max: int = DECODED_LIST_BYTES_MAX) -> None:
        self._block_bytes_max = list_bytes_max  # An encoder has no reason to make headers larger.
        self.has_preface = False
        self._input = b""
        self._block: _PartialBlock | None = None

    def take_preface(self, data: bytes) -> bytes | None:
        """Returns the data after the preface; None while the preface is incomplete. Raises NotHttp2."""
        data = self._input + data
        preface = frames.PREFACE
        if data[: len(preface)] != preface[: len(data)]:
            raise NotHttp2(data)
        if len(data) < len(preface):
            self._input = data
            return None
        self.has_preface = True
        self._input = b""
        return data[len(preface) :]

    def feed(self, data: bytes) -> Iterator[Frame]:
        """Yields all complete frames. HEADERS frames contain their whole block, without padding.

        Raises Http2ConnectionError.
        """
        data = self._input + data if self._input else data
        start = 0
        end = len(data)
        while end - start >= frames.HEADER_BYTES:
            length_and_kind, flags, stream_id = frames.HEADER.unpack_from(data, start)
            length = length_and_kind >> 8
            if length > frames.FRAME_BYTES_MAX:
                raise Http2ConnectionError(ErrorCode.FRAME_SIZE_ERROR, f"a frame of {length} bytes")
            next_start = start + frames.HEADER_BYTES + length
            if next_start > end:
                break

            kind = length_and_kind & 0xFF
            stream_id &= frames.WINDOW_MAX  # The highest bit is reserved.
            payload = data[next_start - length : next_start]
            start = next_start
            if kind == frames.HEADERS or kind == frames.CONTINUATION or self._block:
                frame = self._add_header_fragment(kind, flags, stream_id, payload)
                if frame:
                    yield frame
            else:
                yield kind, flags, stream_id, payload
        self._input = data[start:]

    def _add_header_fragment(self, kind: int, flags: int, stream_id: int, payload: bytes) -> Frame | None:
        """Adds a frame to the header block. Returns the joined frame if the block is complete.

        Raises Http2ConnectionError.
        """
        if kind == frames.HEADERS and not self._block:
            block = frames.header_block_fragment(payload, flags)
            if flags & frames.END_HEADERS:
                return frames.HEADERS, flags, stream_id, block
            self._block = _PartialBlock(stream_id, flags, bytearray(block))
            return None

        partial = self._block
        if not partial or kind != frames.CONTINUATION or partial.stream_id != stream_id:
            raise Http2ConnectionError(ErrorCode.PROTOCOL_ERROR, "a header block is interrupted, or has no beginning")
        partial.data.extend(payload)
        if len(partial.data) > self._block_bytes_max:
            raise Http2ConnectionError(ErrorCode.ENHANCE_YOUR_CALM, "a header block is too large")
        if not flags & frames.END_HEADERS:
            return None
        self._block = None
        return frames.HEADERS, partial.first_flags, stream_id, bytes(partial.data)
