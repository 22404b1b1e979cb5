"""Takes snapshots of a member's state, and then drops the log before them.

There is no fork and no copy. The state machine returns its pinned state in chunks, which are written in small steps
that give way to writes. Members take snapshots at different log indexes, so that they are not busy at the same time.
"""

import asyncio
import math
from collections.abc import Callable, Iterator
from typing import Protocol

from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock
from minik8s.store.raft.config import RaftConfig
from minik8s.store.raft.disk import RaftStorage
from minik8s.store.raft.errors import LogWriteFailed
from minik8s.store.raft.journal import Journal
from minik8s.store.raft.snapshots import SnapshotFrameEncoder, SnapshotHeader, make_header
from minik8s.store.raft.streamed_snapshot import StreamedSnapshot
from minik8s.store.step_runner import StepRunner

log = get_logger(__name__)

# An early snapshot must free this share of the state's size. That limits the bytes written for each byte that is freed.
_EARLY_SHARE = 0.25
_OUTDATED_SHARE = 1 / 16  # Applying a log of this share of the state takes about as long as encoding the whole state.
_LOG_STAGGER = 0.25  # The members' limits for a large log differ by up to this share.


class SnapshottableState(Protocol):
    """The interface of a state machine of which snapshots can be taken."""

    def snapshot(self) -> Iterator[bytes]:
        """Return the state at the time of the call, in chunks."""


class RaftSnapshotter:
    """Takes the snapshots of one member, and drops the log entries that they replace.

    `sending` returns the oldest snapshot index that is being sent to a follower, `state_bytes` the size of the state.
    """

    def __init__(
        self,
        config: RaftConfig,
        journal: Journal,
        disk: RaftStorage,
        machine: SnapshottableState,
        clock: Clock,
        *,
        snapshot_index: int,
        sending: Callable[[], int | None],
        state_bytes: Callable[[], int] = lambda: 0,
        set_problem: Callable[[str, str | None], None] = lambda subject, problem: None,
    ) -> None:
        self._config = config
        self._journal = journal
        self._disk = disk
        self._machine = machine
        self._clock = clock
        self._oldest_sent_index = sending
        self._state_bytes = state_bytes
        self._set_problem = set_problem
        self._step_runner = StepRunner(clock, duty=config.snapshot_duty, activity=lambda: journal.last_index)

        self._snapshot_index = snapshot_index
        self._reset_growth()
        self._due_basis: tuple[int, int] | None = None
        """The indexes of the snapshot and of the configuration from which `_due_index` and `_due_bytes` follow."""
        self._due_index = 0
        self._due_bytes = 0.0

        self._bytes_before_draft = 0  # of the entries between the file and a snapshot that is not written yet
        self._is_file_damaged = False
        self._is_postponed = False  # until the end of an entry that is half applied
        self._due = asyncio.Event()

    def on_entry_applied(self, index: int, size_bytes: int) -> None:
        """Record an applied entry. Starts a snapshot if the log has grown enough, or the state has shrunk enough."""
        self._applied_bytes += size_bytes
        due_basis = (self._snapshot_index, self._journal.configuration_index)
        if due_basis != self._due_basis:
            self._due_basis = due_basis
            self._due_index = self._next_snapshot_index()
            self._due_bytes = self._config.snapshot_bytes * (1 + self._stagger_fraction())
        is_due = index >= self._due_index or self._applied_bytes >= self._due_bytes
        if is_due or self._is_log_large(index) or self._is_due_after_compaction() or self._is_postponed:
            self._due.set()

    def on_snapshot_installed(self, index: int) -> None:
        """Record that a leader's snapshot has become the current one."""
        self._snapshot_index = index
        self._bytes_before_draft = 0
        self._reset_growth()

    def replace_snapshot(self) -> None:
        """Take a snapshot even if nothing was applied since the current one, whose file is unreadable."""
        self._is_file_damaged = True
        self._due.set()

    def stream_snapshot(self, index: int) -> StreamedSnapshot | None:
        """Pin the state, which is that after `index`, for a follower that would need long for the log after the file.

        Returns None if the file is recent enough.
        """
        config = self._config
        outdated_bytes = max(config.early_snapshot_bytes, _OUTDATED_SHARE * self._state_bytes())
        if self._applied_bytes + self._bytes_before_draft < outdated_bytes:
            return None
        kept_bytes = config.install_chunk_bytes * config.install_chunks_ahead
        return StreamedSnapshot(self._header(index), self._machine.snapshot(), self._step_runner, kept_bytes=kept_bytes)

    def shorten_recovered_log(self) -> None:
        """Drop from a log that was just read what the member had dropped from memory before it restarted."""
        keep_from = self._first_kept_index(self._snapshot_index)
        if keep_from > self._journal.first_index:
            self._journal.compact(keep_from)

    async def run(self, applied_index: Callable[[], int], is_within_entry: Callable[[], bool] = lambda: False) -> None:
        """Take snapshots until cancelled. One that cannot be written is tried again, as the log has all its data."""
        while True:
            await self._due.wait()
            self._is_postponed = is_within_entry()
            if self._is_postponed:
                self._due.clear()  # The end of the entry sets it again.
                continue
            index = applied_index()
            is_needed = index > self._snapshot_index or self._is_file_damaged
            if is_needed and not await self._take_snapshot(index):
                await asyncio.sleep(self._config.snapshot_retry_s)
                continue
            # It is cleared last, because each entry that was applied meanwhile has set it for this same snapshot.
            self._due.clear()

    def _reset_growth(self) -> None:
        """Start to count anew what has happened since the last snapshot."""
        self._applied_bytes = 0
        self._freed_bytes = 0  # by compactions
        self._last_state_bytes = self._state_bytes()
        self._early_from_s = math.inf  # when a snapshot is due because of the freed bytes; inf until enough are freed

    def _is_log_large(self, applied_index: int) -> bool:
        """Whether the log since the last snapshot takes much memory, and would make a restart slow."""
        if self._applied_bytes < self._config.early_log_bytes:
            return False
        if applied_index < self._journal.getRaftCommitIndex():
            return False  # A member that replays its log takes one snapshot at the end.
        limit_bytes = max(self._config.early_log_bytes, _EARLY_SHARE * self._state_bytes())
        return self._applied_bytes >= limit_bytes * (1 + _LOG_STAGGER * self._stagger_fraction())

    def _is_due_after_compaction(self) -> bool:
        """Whether a snapshot would free much disk space, and it is this member's turn."""
        if self._early_from_s < math.inf:
            return self._clock.monotonic_s() >= self._early_from_s
        previous_bytes = self._last_state_bytes
        state_bytes = self._state_bytes()
        self._last_state_bytes = state_bytes
        self._freed_bytes += max(previous_bytes - state_bytes, 0)
        config = self._config
        if self._freed_bytes >= max(config.early_snapshot_bytes, _EARLY_SHARE * state_bytes):
            self._early_from_s = self._clock.monotonic_s() + (1 + self._stagger_fraction()) * config.early_snapshot_s
        return False

    def _stagger_fraction(self) -> float:
        """The position of this member among all members, from 0 to 1."""
        names = sorted(self._journal.configuration.members)
        name = self._config.name
        return names.index(name) / len(names) if name in names else 0.0

    def _next_snapshot_index(self) -> int:
        """Return the next multiple of `snapshot_entries`, shifted by this member's share of that distance."""
        distance = self._config.snapshot_entries
        shift = int(distance * self._stagger_fraction())
        return ((self._snapshot_index - shift) // distance + 1) * distance + shift

    async def _take_snapshot(self, index: int) -> bool:
        """Take a snapshot, and drop the log before it. Returns False if it cannot be written."""
        begun_s = self._clock.monotonic_s()
        self._bytes_before_draft += self._applied_bytes
        self._reset_growth()
        header = self._header(index)
        chunks = self._machine.snapshot()
        # The disk is about to hold two snapshots. Log files that neither of them needs make room first.
        await self._disk.drop_entries_before(min(self._snapshot_index, self._first_kept_index(index)))

        try:
            size_bytes = await self._write_snapshot(header, chunks)
        except LogWriteFailed as error:
            log.warning(
                "cannot write a snapshot; the log grows until there is room for one",
                member=self._config.name,
                why=str(error.__cause__ or error),
                retry_s=self._config.snapshot_retry_s,
            )
            self._set_problem("own snapshot", f"cannot write a snapshot: {error.__cause__ or error}")
            return False
        self._set_problem("own snapshot", None)
        self._is_file_damaged = False
        self._bytes_before_draft = 0

        if self._snapshot_index >= index:
            return True
        self._snapshot_index = index
        log.info(
            "took a snapshot",
            member=self._config.name,
            index=index,
            size_bytes=size_bytes,
            took_s=round(self._clock.monotonic_s() - begun_s, 3),
        )

        sent_index = self._oldest_sent_index()
        keep_from = min(self._first_kept_index(index), index if sent_index is None else sent_index)
        if keep_from > self._journal.first_index:
            self._journal.compact(keep_from)
        # After a restart, the files begin earlier than the journal.
        await self._disk.drop_entries_before(keep_from)
        return True

    def _header(self, index: int) -> SnapshotHeader:
        journal = self._journal
        return make_header(index, journal.term_at(index), journal.configuration_at(index), journal.origin)

    def _first_kept_index(self, snapshot_index: int) -> int:
        """The index of the oldest entry that stays in the log for followers that are behind."""
        first_by_count = snapshot_index - self._config.keep_entries
        oldest_index = max(first_by_count, self._journal.first_index)
        size_bytes = 0
        for index in reversed(range(oldest_index, snapshot_index)):
            command, _, _ = self._journal.entry_at(index)
            size_bytes += len(command)
            if size_bytes > self._config.keep_bytes:
                return index + 1
        return first_by_count

    async def _write_snapshot(self, header: SnapshotHeader, chunks: Iterator[bytes]) -> int:
        framer = SnapshotFrameEncoder()
        draft = self._disk.new_snapshot_draft("own")
        size_bytes = 0
        try:
            data: bytes | None = framer.encode_header(header)
            pieces = framer.encode_chunks(chunks)
            while data is not None:
                await draft.write(data)
                size_bytes += len(data)
                data = await self._step_runner.next_item(pieces)
            await draft.write(framer.encode_end())
            await draft.make_current(header)
        finally:
            draft.close()
        return size_bytes
