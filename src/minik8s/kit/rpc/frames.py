"""The HTTP/2 frame format (RFC 9113 §4, §6): constants, functions that encode frames, and parsers of payloads. Pure."""

from enum import IntEnum
from struct import Struct

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
HEADER = Struct(">IBI")
"""The header of a frame: the length of its payload with its type in the lowest byte, its flags, and its stream."""
HEADER_BYTES = HEADER.size
FRAME_BYTES_MAX = 16_384  # the limit of a payload, unless the peer's settings allow more
WINDOW_MAX = (1 << 31) - 1
WINDOW_DEFAULT = 65_535

# The types of frames.
DATA = 0x0
HEADERS = 0x1
RST_STREAM = 0x3
SETTINGS = 0x4
PUSH_PROMISE = 0x5
PING = 0x6
GOAWAY = 0x7
WINDOW_UPDATE = 0x8
CONTINUATION = 0x9

# The flags of frames.
ACK = 0x1
END_STREAM = 0x1
END_HEADERS = 0x4
PADDED = 0x8
PRIORITY_FLAG = 0x20
PRIORITY_BYTES = 5  # the size of the fields that this flag announces

# The identifiers of settings.
HEADER_TABLE_SIZE = 0x1
ENABLE_PUSH = 0x2
MAX_CONCURRENT_STREAMS = 0x3
INITIAL_WINDOW_SIZE = 0x4
MAX_FRAME_SIZE = 0x5
MAX_HEADER_LIST_SIZE = 0x6
_SETTING = Struct(">HI")
"""One setting: its identifier and its value."""


class ErrorCode(IntEnum):
    """HTTP/2 error codes: why a stream or a connection ends (RFC 9113 §7)."""

    NO_ERROR = 0x0
    PROTOCOL_ERROR = 0x1
    INTERNAL_ERROR = 0x2
    FLOW_CONTROL_ERROR = 0x3
    STREAM_CLOSED = 0x5
    FRAME_SIZE_ERROR = 0x6
    REFUSED_STREAM = 0x7
    CANCEL = 0x8
    COMPRESSION_ERROR = 0x9
    ENHANCE_YOUR_CALM = 0xB


class Http2ConnectionError(Exception):
    """The peer violated the HTTP/2 protocol. The connection is closed with this error code and reason."""

    def __init__(self, code: ErrorCode, why: str) -> None:
        super().__init__(why)
        self.code = code
        self.why = why


def encode_frame(kind: int, flags: int, stream_id: int, payload: bytes = b"") -> bytes:
    """Encodes a frame."""
    return HEADER.pack(len(payload) << 8 | kind, flags, stream_id) + payload


def encode_header_frames(flags: int, stream_id: int, block: bytes) -> bytes:
    """Encodes a header block as a HEADERS frame, followed by CONTINUATION frames if it is too large for one frame."""
    if len(block) <= FRAME_BYTES_MAX:
        return encode_frame(HEADERS, flags | END_HEADERS, stream_id, block)
    first, *rest = (block[start : start + FRAME_BYTES_MAX] for start in range(0, len(block), FRAME_BYTES_MAX))
    parts = [encode_frame(HEADERS, flags, stream_id, first)]
    parts += [encode_frame(CONTINUATION, 0, stream_id, part) for part in rest[:-1]]
    parts.append(encode_frame(CONTINUATION, END_HEADERS, stream_id, rest[-1]))
    return b"".join(parts)


def encode_settings(values: dict[int, int]) -> bytes:
    """Encodes a SETTINGS frame."""
    payload = b"".join(name.to_bytes(2, "big") + value.to_bytes(4, "big") for name, value in values.items())
    return encode_frame(SETTINGS, 0, 0, payload)


def parse_settings(payload: bytes) -> dict[int, int]:
    """Parses the payload of a SETTINGS frame. Raises Http2ConnectionError."""
    if len(payload) % _SETTING.size:
        raise Http2ConnectionError(ErrorCode.FRAME_SIZE_ERROR, "SETTINGS of a length that is no multiple of 6")
    return dict(_SETTING.iter_unpack(payload))


def encode_window_update(stream_id: int, increment: int) -> bytes:
    """Encodes a WINDOW_UPDATE frame: the peer may send `increment` more bytes."""
    return encode_frame(WINDOW_UPDATE, 0, stream_id, increment.to_bytes(4, "big"))


def encode_rst_stream(stream_id: int, code: ErrorCode) -> bytes:
    """Encodes an RST_STREAM frame, which ends a stream in both directions."""
    return encode_frame(RST_STREAM, 0, stream_id, code.to_bytes(4, "big"))


def encode_goaway(last_stream_id: int, code: ErrorCode, why: str = "") -> bytes:
    """Encodes a GOAWAY frame: streams after `last_stream_id` are not processed."""
    return encode_frame(GOAWAY, 0, 0, last_stream_id.to_bytes(4, "big") + code.to_bytes(4, "big") + why.encode())


def strip_padding(payload: bytes, flags: int) -> bytes:
    """Returns the payload of a DATA or HEADERS frame without padding. Raises Http2ConnectionError."""
    if not flags & PADDED:
        return payload
    # The first byte is the length of the padding, which is at the end.
    if not payload or payload[0] >= len(payload):
        raise Http2ConnectionError(ErrorCode.PROTOCOL_ERROR, "more padding than payload")
    return payload[1 : len(payload) - payload[0]]


def header_block_fragment(payload: bytes, flags: int) -> bytes:
    """Returns the part of a header block that a HEADERS frame contains. Raises Http2ConnectionError."""
    block = strip_padding(payload, flags)
    if not flags & PRIORITY_FLAG:
        return block
    if len(block) < PRIORITY_BYTES:
        raise Http2ConnectionError(ErrorCode.FRAME_SIZE_ERROR, "HEADERS too short for its priority")
    return block[PRIORITY_BYTES:]
