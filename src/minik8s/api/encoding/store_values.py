"""The compressed form in which the API server stores an object whose JSON is too large for the store. Pure.

Whatever reads objects directly from the store passes their values through `decompress`.
"""

import zlib

FORMAT = 2  # In format 1, a value is JSON.
JSON_BYTES_MAX = 32 * 1024 * 1024  # A compressed value that holds more is not valid.

_PREFIX = b"minik8s:zlib:%d:" % FORMAT
_END = b"\n"  # so that a compressed value does not end with a space, by which the API server marks values


def compress(value: bytes) -> bytes:
    """Returns the compressed form of a value."""
    return _PREFIX + zlib.compress(value) + _END


def decompress(value: bytes) -> bytes:
    """Returns the JSON in a compressed value, with whatever was appended to it. Returns any other value unchanged."""
    if not value.startswith(_PREFIX):
        return value
    stream = zlib.decompressobj()
    try:
        text = stream.decompress(value.removeprefix(_PREFIX), JSON_BYTES_MAX)
    except zlib.error:
        return value  # Its reader reports it as any other value that is not JSON.
    return text + stream.unused_data.removeprefix(_END) if stream.eof else value
