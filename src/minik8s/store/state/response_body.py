"""Collects the fields of a response, up to a limit. Pure.

The pieces are mostly the encoded versions that the store has anyway, so a response takes eight bytes for each key until
it is sent. Once a body is beyond its limit, a transaction skips its remaining reads.
"""

from collections.abc import Iterable

from minik8s.kit.data.pieced_bytes import PiecedBytes
from minik8s.store.state.mvcc import Mvcc
from minik8s.store.steps import Steps, in_parts, pause_after

JOINED_BYTES_MAX = 4 << 10
"""A body up to this size is joined at once."""
BYTES_MAX = (1 << 31) - 1
"""The size of the largest response, as in etcd. protobuf cannot read a larger message."""
_BEYOND_DATA_BYTES_MAX = 64 << 20

Body = bytes | PiecedBytes


class ResponseBody:
    """The encoded fields of one response, in their order."""

    __slots__ = ("_pieces", "bytes_max", "size_bytes")

    def __init__(self, bytes_max: int) -> None:
        self.size_bytes = 0
        self.bytes_max = bytes_max
        self._pieces: list[bytes] = []

    @property
    def is_too_large(self) -> bool:
        return self.size_bytes > self.bytes_max

    def add(self, piece: bytes) -> None:
        self._pieces.append(piece)
        self.size_bytes += len(piece)

    def add_all(self, pieces: list[bytes]) -> None:
        self._pieces += pieces
        self.size_bytes += sum(map(len, pieces))

    def add_steps(self, pieces: Iterable[bytes]) -> Steps[None]:
        """Add pieces, and stop taking them when the body is too large."""
        if self.is_too_large:
            return
        for part in in_parts(pieces):
            self.add_all(part)
            if self.is_too_large:
                return
            yield from pause_after(part)

    def reserve(self) -> int:
        """Return a place for a piece that depends on later ones, such as their length."""
        self._pieces.append(b"")
        return len(self._pieces) - 1

    def fill(self, place: int, piece: bytes) -> None:
        self._pieces[place] = piece
        self.size_bytes += len(piece)

    def finish(self) -> Body | None:
        """Return the body, or None if it is too large."""
        if self.is_too_large:
            return None
        if self.size_bytes <= JOINED_BYTES_MAX:
            return b"".join(self._pieces)
        return PiecedBytes(self._pieces, self.size_bytes)


def bytes_max_for(mvcc: Mvcc) -> int:
    """Return the limit for a response. Below `BYTES_MAX`, only one that has the same keys repeatedly can reach it."""
    return min(mvcc.size_bytes + _BEYOND_DATA_BYTES_MAX, BYTES_MAX)


def with_header(header: bytes, body: Body) -> Body:
    """Return the whole response. It takes over the pieces of `body`."""
    if isinstance(body, bytes):
        size_bytes = len(header) + len(body)
        return header + body if len(body) <= JOINED_BYTES_MAX else PiecedBytes([header, body], size_bytes)
    body.pieces.insert(0, header)
    return PiecedBytes(body.pieces, len(header) + len(body))
