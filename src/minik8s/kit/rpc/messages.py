"""Splits the data of a gRPC stream into messages, each of which has a prefix with its length. Pure."""

import zlib
from collections.abc import Sized

from minik8s.kit.rpc.status import RpcError, StatusCode

PREFIX_BYTES = 5  # the compression flag and the length
_GZIP_WBITS = 16 + zlib.MAX_WBITS


def with_length_prefix(message: bytes) -> bytes:
    """Returns a message with its length prefix."""
    return b"\x00" + len(message).to_bytes(4, "big") + message


def length_prefix(message: Sized) -> bytes:
    """Returns the prefix alone, for a message that is too large to be copied."""
    return b"\x00" + len(message).to_bytes(4, "big")


class MessageReader:
    """Joins the received data of one gRPC call into complete messages, and decompresses those with gzip."""

    __slots__ = ("_buffer", "_limit_bytes", "_wanted_bytes", "encoding")

    def __init__(self, limit_bytes: int, encoding: str = "identity") -> None:
        self.encoding = encoding
        self._limit_bytes = limit_bytes
        self._buffer = bytearray()
        self._wanted_bytes = PREFIX_BYTES
        """The buffer size at which the next message, or its prefix, is complete."""

    @property
    def buffered_bytes(self) -> int:
        """The size of the incomplete message."""
        return len(self._buffer)

    def feed(self, data: bytes) -> list[bytes]:
        """Returns the messages that are now complete. Raises RpcError."""
        buffer = self._buffer
        length = len(data) - PREFIX_BYTES
        if not buffer and 0 <= length <= self._limit_bytes and data.startswith(b"\x00%b" % length.to_bytes(4, "big")):
            # Fast path for the usual case: exactly one complete message.
            return [data[PREFIX_BYTES:]]
        buffer += data
        messages: list[bytes] = []
        while len(buffer) >= self._wanted_bytes:
            end = self._first_message_end(buffer)
            if len(buffer) < end:
                self._wanted_bytes = end
                break
            message = bytes(memoryview(buffer)[PREFIX_BYTES:end])
            is_compressed = buffer[0]
            messages.append(_decompress(message, self._limit_bytes) if is_compressed else message)
            del buffer[:end]
            self._wanted_bytes = PREFIX_BYTES
        return messages

    def _first_message_end(self, data: bytes | bytearray) -> int:
        """Returns the end of the first message. Raises RpcError."""
        is_compressed = data[0]
        if is_compressed and self.encoding != "gzip":
            text = f'grpc: Decompressor is not installed for grpc-encoding "{self.encoding}"'
            raise RpcError(StatusCode.UNIMPLEMENTED, text)
        length = int.from_bytes(data[1:PREFIX_BYTES], "big")
        if length > self._limit_bytes:
            text = f"grpc: received message larger than max ({length} vs. {self._limit_bytes})"
            raise RpcError(StatusCode.RESOURCE_EXHAUSTED, text)
        return PREFIX_BYTES + length


def _decompress(data: bytes, limit_bytes: int) -> bytes:
    """Stops at the limit, because a small message can expand a thousandfold. Raises RpcError."""
    decompressor = zlib.decompressobj(_GZIP_WBITS)
    try:
        message = decompressor.decompress(data, limit_bytes + 1)
    except zlib.error as error:
        raise RpcError(StatusCode.INTERNAL, f"grpc: failed to decompress the message: {error}") from error
    if len(message) > limit_bytes:
        text = f"grpc: received message after decompression larger than max {limit_bytes}"
        raise RpcError(StatusCode.RESOURCE_EXHAUSTED, text)
    if not decompressor.eof or decompressor.unused_data:
        raise RpcError(StatusCode.INTERNAL, "grpc: failed to decompress the message: it is not one whole gzip stream")
    return message
