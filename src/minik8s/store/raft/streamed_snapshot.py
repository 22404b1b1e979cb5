"""A snapshot that a leader encodes from its pinned state while it sends it, without a file."""

from collections import deque
from collections.abc import Iterator

from minik8s.store.raft.snapshots import SnapshotFrameEncoder, SnapshotHeader
from minik8s.store.step_runner import StepRunner


class BytesNotKept(Exception):
    """A follower needs bytes of a streamed snapshot that were sent too long ago."""


class StreamedSnapshot:
    """A SnapshotReader that can go back only by `kept_bytes`, which is enough to repeat unacknowledged chunks."""

    def __init__(
        self, header: SnapshotHeader, chunks: Iterator[bytes], step_runner: StepRunner, *, kept_bytes: int
    ) -> None:
        self.header = header
        self._encoded = SnapshotFrameEncoder().encode_file(header, chunks)
        self._step_runner = step_runner
        self._kept_bytes = kept_bytes
        self._pieces: deque[tuple[int, bytes]] = deque()  # each with its offset
        self._end_offset = 0  # of the last piece

    async def read(self, offset: int, count: int) -> bytes:
        """Read bytes. Returns empty bytes at the end. Raises BytesNotKept."""
        if self._pieces and offset < self._pieces[0][0]:
            raise BytesNotKept
        end = offset + count
        while self._end_offset < end and (piece := await self._step_runner.next_item(self._encoded)) is not None:
            self._pieces.append((self._end_offset, piece))
            self._end_offset += len(piece)
        while len(self._pieces) > 1 and self._pieces[1][0] <= offset - self._kept_bytes:
            self._pieces.popleft()
        return b"".join([piece[max(offset - start, 0) : end - start] for start, piece in self._pieces if start < end])

    def close(self) -> None:
        self._pieces.clear()
