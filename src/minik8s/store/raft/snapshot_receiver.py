"""Receives a leader's snapshot as follower. `snapshot_transfer` is the other side.

The follower writes the chunks to a file, and loads the state in them meanwhile, beside its own. When the file is
complete, it is checked and made durable. Only then does `snapshot_installer` replace log and state, in one step. After
a crash, the member continues from the snapshot if its file was durable, and otherwise from its old state.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import NamedTuple

from minik8s.kit.process.format_versions import DataFormatTooNewError
from minik8s.kit.time.clock import Clock
from minik8s.store.raft.arriving_state import ArrivingState
from minik8s.store.raft.config import RaftConfig
from minik8s.store.raft.disk import RaftStorage, SnapshotWriter
from minik8s.store.raft.errors import LogCorrupt
from minik8s.store.raft.life import CATCH_UP, MemberLife
from minik8s.store.raft.messages import Message, SnapshotChunk, SnapshotChunkAck
from minik8s.store.raft.snapshot_installer import run_in_slices
from minik8s.store.raft.snapshots import SnapshotHeader
from minik8s.store.raft.state_machine import SteppedStateMachine

_QUEUED_WINDOWS_MAX = 4  # A follower queues at most this many times the chunks that a leader sends ahead.
_UNWRITTEN_CHUNKS_MAX = 32  # So many wait while the disk writes earlier ones. Then the receiver waits.


class _SnapshotSource(NamedTuple):
    """Identifies a transfer: the sender and its term, and the last entry that the snapshot covers."""

    peer: str
    term: int
    snapshot_index: int
    snapshot_term: int


class _IncomingSnapshot:
    """A snapshot that a follower is writing to a file, and loading."""

    def __init__(self, source: _SnapshotSource, draft: SnapshotWriter, state: ArrivingState) -> None:
        self.source = source
        self.draft = draft
        self.state: ArrivingState | None = state  # None after a long pause of the transfer
        self.size_bytes = 0
        self._unwritten: list[bytes] = []
        self._writing: asyncio.Task[None] | None = None

    async def append(self, data: bytes) -> None:
        """Add bytes, which are written in the background. Raises LogWriteFailed, also for earlier ones."""
        self.size_bytes += len(data)
        self._unwritten.append(data)
        if not self._writing or self._writing.done() or len(self._unwritten) >= _UNWRITTEN_CHUNKS_MAX:
            await self._start_write()
        await asyncio.sleep(0)

    async def flush(self) -> None:
        """Wait until all bytes are written. Raises LogWriteFailed."""
        while self._writing or self._unwritten:
            await self._start_write()

    def close(self) -> None:
        if self._writing and not self._writing.cancel() and not self._writing.cancelled():
            self._writing.exception()  # Otherwise asyncio would log it, although the file is not needed any more.
        self.draft.close()

    async def _start_write(self) -> None:
        if self._writing:
            await self._writing
        self._writing = asyncio.create_task(self.draft.write(b"".join(self._unwritten))) if self._unwritten else None
        self._unwritten = []


class SnapshotReceiver:
    """Receives a snapshot as follower. Calls `install` to replace log and state when the file is durable."""

    def __init__(
        self,
        config: RaftConfig,
        disk: RaftStorage,
        machine: SteppedStateMachine,
        clock: Clock,
        send: Callable[[str, Message], None],
        install: Callable[[str, SnapshotHeader, ArrivingState | None], Awaitable[None]],
        life: MemberLife,
    ) -> None:
        self._life = life
        self._config = config
        self._disk = disk
        self._machine = machine
        self._clock = clock
        self._send = send
        self._install = install
        self._chunks: asyncio.Queue[tuple[str, SnapshotChunk]] = asyncio.Queue()
        self._incoming: _IncomingSnapshot | None = None
        self._installed: tuple[int, int] | None = None  # the index and term of the last snapshot that was received

    def on_chunk(self, peer: str, chunk: SnapshotChunk) -> None:
        """Queue a chunk. The leader waits for acknowledgements, so the queue is short; further chunks are dropped."""
        if self._chunks.qsize() < _QUEUED_WINDOWS_MAX * self._config.install_chunks_ahead:
            self._chunks.put_nowait((peer, chunk))

    async def run(self) -> None:
        """Process chunks until cancelled. Raises LogWriteFailed."""
        try:
            while True:
                await self._process_chunk(*await self._next_chunk())
        finally:
            self._close_draft()

    async def _next_chunk(self) -> tuple[str, SnapshotChunk]:
        """Wait for a chunk. A transfer may never continue, so a long pause frees the part of its state."""
        if self._incoming and self._incoming.state:
            try:
                async with asyncio.timeout(self._config.snapshot_retry_s):
                    return await self._chunks.get()
            except TimeoutError:
                self._incoming.state = None
        return await self._chunks.get()

    async def _process_chunk(self, peer: str, chunk: SnapshotChunk) -> None:
        if self._installed == (chunk.index, chunk.snapshot_term):
            return  # The end arrived twice. The leader stops when it receives Raft's own acknowledgement.

        source = _SnapshotSource(peer, chunk.term, chunk.index, chunk.snapshot_term)
        incoming = self._incoming
        if incoming is None or incoming.source != source:
            if chunk.offset:
                # This member was restarted, or there is a new leader: start from the beginning.
                self._acknowledge(peer, chunk, next_offset=0)
                return
            if incoming:
                await incoming.flush()  # Its file must not be closed during a write.
            self._close_draft()
            draft = self._disk.new_snapshot_draft("received")
            incoming = self._incoming = _IncomingSnapshot(source, draft, ArrivingState(self._machine))

        if chunk.offset != incoming.size_bytes:
            self._acknowledge(peer, chunk, incoming.size_bytes)
        elif chunk.data:
            await incoming.append(chunk.data)
            self._acknowledge(peer, chunk, incoming.size_bytes)
            if incoming.state:
                await run_in_slices(incoming.state.add_steps(chunk.data), self._config, self._clock)
        else:  # An empty chunk ends the snapshot.
            if incoming.size_bytes and await self._finish_transfer(peer, incoming):
                self._installed = (chunk.index, chunk.snapshot_term)
            else:
                self._acknowledge(peer, chunk, next_offset=0)
            self._close_draft()

    def _acknowledge(self, peer: str, chunk: SnapshotChunk, next_offset: int) -> None:
        self._send(peer, SnapshotChunkAck(chunk.term, chunk.index, next_offset))

    def _close_draft(self) -> None:
        if self._incoming:
            self._incoming.close()
            self._incoming = None

    async def _finish_transfer(self, peer: str, incoming: _IncomingSnapshot) -> bool:
        """Check a complete file, make it durable, and install it. Returns False if it is unreadable."""
        await incoming.flush()
        try:
            header = await incoming.draft.verify()
        except (LogCorrupt, DataFormatTooNewError) as error:
            why = error.why if isinstance(error, LogCorrupt) else error
            self._life.set_problem(CATCH_UP, f"received an unreadable snapshot from {peer}: {why}")
            return False
        await incoming.draft.make_current(header)
        await self._install(peer, header, incoming.state)
        return True
