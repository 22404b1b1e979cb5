"""A member's storage in memory, and helpers that record which real files are open or synced."""

import asyncio
import contextlib
import os
from pathlib import Path

from minik8s.store.raft.journal import RecoveredLogState
from minik8s.store.raft.snapshots import SnapshotFrameEncoder, read_header, read_payloads
from tests.store.raft.bytes import PATH


def encode_snapshot(header, *chunks: bytes) -> bytes:
    frames = SnapshotFrameEncoder()
    return b"".join([frames.encode_header(header), *map(frames.encode_chunk, chunks), frames.encode_end()])


def header_of(snapshot: bytes):
    """Check a whole snapshot, and return its header."""
    header, *_ = read_payloads(PATH, iter([snapshot]))
    return read_header(PATH, header)


def open_files(directory: Path) -> list[str]:
    paths = map(os.path.realpath, Path("/proc/self/fd").iterdir())
    return [path for path in paths if path.startswith(f"{directory}/")]


def record_syncs(monkeypatch) -> list[tuple[str, bytes | list[str]]]:
    """Return a list that gets the name and the content of each file or directory that would be synced."""
    syncs = []

    def record(descriptor):
        path = Path(f"/proc/self/fd/{descriptor}").readlink()
        content = sorted(child.name for child in path.iterdir()) if path.is_dir() else path.read_bytes()
        syncs.append((path.name, content))

    monkeypatch.setattr(os, "fsync", record)
    monkeypatch.setattr(os, "fdatasync", record)
    return syncs


@contextlib.asynccontextmanager
async def running(work):
    """Run a coroutine in a task until the block ends. An error of the task fails the test."""
    task = asyncio.ensure_future(work)
    try:
        yield task
    finally:
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task


class MemoryStorage:
    """A RaftStorage without threads, for virtual time. Each sync takes `write_s`."""

    def __init__(self, snapshot: bytes = b"", *, write_s: float = 0.0) -> None:
        self.snapshot = snapshot
        self.write_s = write_s
        self.groups = []
        self.joins = None
        self.open_snapshots = set()

    async def open(self):
        state = replay_records(self.groups)
        state.snapshot = header_of(self.snapshot) if self.snapshot else None
        state.joins = self.joins
        return state

    async def append(self, group, preamble, last_index):
        await asyncio.sleep(self.write_s)
        self.groups.append(group)

    async def drop_entries_before(self, index):
        pass

    def snapshot_chunks(self):
        _, *chunks = read_payloads(PATH, iter([self.snapshot]))
        return iter(chunks)

    def new_snapshot_draft(self, name):
        return _OpenSnapshot(self, b"")

    def open_snapshot(self):
        return _OpenSnapshot(self, self.snapshot) if self.snapshot else None

    def close(self):
        pass


class _OpenSnapshot:
    """Both the writer and the reader of a snapshot in memory."""

    def __init__(self, storage, data):
        self._storage = storage
        self._data = data
        self.header = read_header(PATH, next(read_payloads(PATH, iter([data])))) if data else None
        storage.open_snapshots.add(self)

    async def write(self, data):
        self._data += data

    async def verify(self):
        assert self._data, "a draft has no file before its first write"
        return header_of(self._data)

    async def make_current(self, header):
        await asyncio.sleep(self._storage.write_s)
        self._storage.snapshot = self._data
        return True

    async def read(self, offset, count):
        return self._data[offset : offset + count]

    def close(self):
        self._storage.open_snapshots.discard(self)


def replay_records(groups) -> RecoveredLogState:
    """Combine groups of records, oldest first, into a state."""
    state = RecoveredLogState()
    for group in groups:
        state.replay(group)
    return state
