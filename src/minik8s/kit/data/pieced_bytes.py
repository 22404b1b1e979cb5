"""Long byte strings that consist of pieces which exist anyway, and so take little memory until they are read."""

from collections.abc import Iterable


class PiecedBytes:
    """A byte string that refers to its pieces. `bytes` joins them all, and a `PieceReader` only those that it needs."""

    __slots__ = ("__weakref__", "owner", "pieces", "size_bytes")

    def __init__(self, pieces: list[bytes], size_bytes: int) -> None:
        self.pieces = pieces
        self.size_bytes = size_bytes
        self.owner: object = None  # It stays in memory for as long as this string, so that others can share its pieces.

    def __len__(self) -> int:
        return self.size_bytes

    def __bytes__(self) -> bytes:
        return b"".join(self.pieces)


class PieceReader:
    """Reads pieces as one byte string, in parts of any size."""

    def __init__(self, data: bytes | PiecedBytes) -> None:
        self.remaining_bytes = len(data)
        self._data = data  # Its owner may count it until it is freed.
        self._pieces = iter((data,) if isinstance(data, bytes) else data.pieces)
        self._rest: bytes | memoryview = b""  # of the piece in which the last read has ended

    def read(self, size_bytes: int) -> bytes:
        """Return the next bytes, which are fewer than `size_bytes` only at the end."""
        room_bytes = min(size_bytes, self.remaining_bytes)
        self.remaining_bytes -= room_bytes
        parts = []
        piece = self._rest
        while len(piece) < room_bytes:
            parts.append(piece)
            room_bytes -= len(piece)
            piece = next(self._pieces)
        last = memoryview(piece)
        parts.append(last[:room_bytes])
        self._rest = last[room_bytes:]
        return b"".join(parts)


def concatenate(parts: Iterable[bytes | PiecedBytes]) -> PiecedBytes:
    """Return the parts as one byte string, without a copy of their bytes."""
    pieces: list[bytes] = []
    size_bytes = 0
    for part in parts:
        size_bytes += len(part)
        if isinstance(part, PiecedBytes):
            pieces += part.pieces
        else:
            pieces.append(part)
    return PiecedBytes(pieces, size_bytes)
