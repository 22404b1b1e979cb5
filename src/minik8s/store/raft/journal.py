"""The Raft log of a member in memory, with its term and vote, and the records that store them on disk.

Raft changes this log at once. `take_new_records` returns all new records as one group for the writer, and
`mark_durable` marks the group as durable. Which messages may be sent depends on it: `sequence` counts records,
`durable_index` entries.

Once a snapshot covers the start of the log, it is dropped. The first entry that is left is kept for its term, which is
needed to compare logs; its command may be empty. A new log starts with entry 1, which is the same on every member.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple

import msgspec
from pysyncobj.journal import Journal as PySyncObjJournal

from minik8s.store.raft.cluster_configuration import ClusterConfiguration, decode_entry
from minik8s.store.raft.config import ITEM_OVERHEAD_BYTES
from minik8s.store.raft.snapshots import SnapshotHeader

Entry = tuple[bytes, int, int]
"""(command, index, term), PySyncObj's order."""


class EntryAppended(msgspec.Struct, frozen=True, array_like=True, tag=1):
    """Record: an entry was appended to the log."""

    index: int
    term: int
    command: bytes


class LogTruncated(msgspec.Struct, frozen=True, array_like=True, tag=2):
    """Record: all entries from `index` on were dropped, because another leader's entries replaced them."""

    index: int


class HardState(msgspec.Struct, frozen=True, array_like=True, tag=3):
    """Record: the current term, and the vote in it, which must survive a crash (Raft §5)."""

    term: int
    vote: str | None


class JoinedHardState(HardState, frozen=True, tag=3):
    """Record: HardState with `Journal.join_index`. Both are decoded as this class."""

    join_index: int = 0


class EntriesCommitted(msgspec.Struct, frozen=True, array_like=True, tag=4):
    """Record: entries up to `index` are committed. A restarted member can apply them at once. Not needed for safety."""

    index: int


class SnapshotInstalled(msgspec.Struct, frozen=True, array_like=True, tag=5):
    """Record: a snapshot that ends with this entry replaced the whole log."""

    index: int
    term: int


Record = EntryAppended | LogTruncated | HardState | EntriesCommitted | SnapshotInstalled
_DecodedRecord = EntryAppended | LogTruncated | JoinedHardState | EntriesCommitted | SnapshotInstalled
_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(list[_DecodedRecord]).decode
_ENTRY_OVERHEAD_BYTES = 200  # the objects around a command


@dataclass(slots=True)
class RecoveredLogState:
    """The log, term, vote and commit index of a member, as its records on disk describe them."""

    entries: list[Entry] = field(default_factory=list)
    term: int = 0
    vote: str | None = None
    commit_index: int = 0
    snapshot: SnapshotHeader | None = None
    joins: bool | None = None
    """Whether the member was added to a running cluster when it first started; None for data of releases that did not
    record this."""
    highest: int = 0
    """The highest index that `replay` has read. A reader sets it to 0 to learn that of the groups that follow."""
    join_index: int = 0
    assigned_name: str = ""
    """The name in Raft under which this log was written; empty if that is the member's --name."""

    def replay(self, group: bytes) -> None:
        """Apply a group of records. Raises ValueError if they contradict earlier ones."""
        for record in _decode(group):
            match record:
                case EntryAppended(index, term, command):
                    # The start of the log may have been dropped.
                    expected = index
                    if self.entries:
                        _, last_index, _ = self.entries[-1]
                        expected = last_index + 1
                    if index != expected or index < 1:
                        raise ValueError(f"found entry {index}, expected {expected}")
                    self.entries.append((command, index, term))
                    self.highest = max(self.highest, index)
                case LogTruncated(index):
                    if index <= self.commit_index:
                        raise ValueError(f"truncation from {index}, but {self.commit_index} is committed")
                    if self.entries:
                        _, first_index, _ = self.entries[0]
                        del self.entries[max(0, index - first_index) :]
                case JoinedHardState(term, vote, join_index):
                    self.term = term
                    self.vote = vote
                    self.join_index = join_index
                case EntriesCommitted(index):
                    self.commit_index = index
                case SnapshotInstalled(index, term):
                    self.entries = [(b"", index, term)]
                    self.commit_index = max(self.commit_index, index)
                    self.highest = max(self.highest, index)

    def combine_with_snapshot(self) -> bool:
        """Make the log begin at or before the snapshot's end. Returns whether the snapshot has replaced the log.

        Raises ValueError if entries between the two are missing, or if they contradict each other.
        """
        if self.snapshot is None:
            first = self.entries[0][1] if self.entries else 1
            if first != 1:
                raise ValueError(f"the log begins with entry {first}, but there is no snapshot of earlier entries")
            return False

        index = self.snapshot.index
        term = self.snapshot.term
        logged_commit_index = self.commit_index
        self.commit_index = max(logged_commit_index, index)
        if self.entries:
            self._begin_at_or_before(index, term)
            _, first, _ = self.entries[0]
            _, last, _ = self.entries[-1]
            if index <= last and self.entries[index - first][2] == term:
                return False
            if index <= min(logged_commit_index, last):
                raise ValueError(f"the snapshot ends with another entry {index} than the one that was committed")

        # A received snapshot was stored, and then a crash came before the log recorded it.
        self.entries = [(b"", index, term)]
        return True

    def _begin_at_or_before(self, index: int, term: int) -> None:
        """Put the snapshot's last entry in front of a log that begins just after it. Raises ValueError at a gap."""
        first_command, first, _ = self.entries[0]
        # An entry without a command stands for a snapshot that ends with it.
        first_max = index + 1 if first_command else index
        if first > first_max:
            raise ValueError(f"entries are missing: the log begins with entry {first}, the snapshot ends with {index}")
        if first == index + 1:
            self.entries.insert(0, (b"", index, term))


class _LoggedConfiguration(NamedTuple):
    """A configuration of the members, and the index of its entry. The bootstrap configuration has the index 0."""

    entry_index: int
    configuration: ClusterConfiguration


class CommittedEntryOverwritten(Exception):
    """A leader wants to replace an entry that this member knows to be committed. The member stops."""


class Journal(PySyncObjJournal):
    """The Raft log of one member, with its term and vote, for PySyncObj. Entries are numbered from 1 without gaps."""

    def __init__(
        self,
        state: RecoveredLogState | None = None,
        bootstrap: ClusterConfiguration | None = None,
        *,
        on_truncate: Callable[[range], None] | None = None,
    ) -> None:
        """`bootstrap` is the configuration of the members until the log or the snapshot contains one. `on_truncate`
        gets the indexes of the entries that are dropped because they conflict with a leader's. Raises ValueError."""
        self._on_truncate = on_truncate
        state = state or RecoveredLogState()
        has_snapshot_replaced_log = state.combine_with_snapshot()
        self._entries = state.entries
        self.restored_index = state.snapshot.index if state.snapshot else self.first_index
        """The index up to which entries count as applied at the start: the snapshot's, or that of the first entry."""
        self.origin = state.snapshot.origin if state.snapshot else ""
        self._term = state.term
        self._vote = state.vote
        self.join_index = state.join_index
        """For a member that was added to a running cluster: the first commit index that it heard from a leader. A name
        is added only after its removal is committed, so no later entry concerns an earlier member of that name."""
        # A commit index after the end of the log would make later, uncommitted entries look committed.
        self._commit_index = min(state.commit_index, self.last_index)
        self._commit_written = self._commit_index

        # Records are new, then taken by the writer, and then durable.
        self._records: list[Record] = []
        self.sequence = 0
        """The number of records made in this process."""
        self.unwritten_bytes = 0
        """About how much memory the entries take that are not on disk yet."""

        self._taken_sequence = 0
        self._taken_index = self.last_index
        self._taken_term = self._term
        self._taken_bytes = 0
        self._hard_state_taken = self._encode_hard_state()
        self._hard_state_before_taken = self._hard_state_taken

        self.durable_sequence = 0
        self.durable_index = self.last_index
        """All entries up to this index are on disk."""
        self.durable_term = self._term
        """The term on disk. A candidate's vote for itself is in the same record."""

        self._configurations = [_LoggedConfiguration(0, bootstrap or ClusterConfiguration({}))]
        if state.snapshot and state.snapshot.configuration:
            self._configurations.append(_LoggedConfiguration(state.snapshot.index, state.snapshot.configuration))
        for command, index, _ in self._entries:
            self._track_configuration_entry(command, index)
        if has_snapshot_replaced_log:
            _, snapshot_index, snapshot_term = self._entries[0]
            self._queue_record(SnapshotInstalled(snapshot_index, snapshot_term))

    @property
    def first_index(self) -> int:
        """The index of the first entry whose term is known; 1 for an empty log."""
        return self._entries[0][1] if self._entries else 1

    @property
    def last_index(self) -> int:
        return self._entries[-1][1] if self._entries else 0

    def entry_at(self, index: int) -> Entry:
        """Return the entry at an index of the log."""
        assert self.first_index <= index <= self.last_index, index
        return self._entries[index - self._entries[0][1]]

    def term_at(self, index: int) -> int:
        return self.entry_at(index)[2]

    def contains_entry(self, index: int, term: int) -> bool:
        """Whether this log, or a snapshot before it, contains all entries up to this one. If two logs agree on an
        entry's index and term, they agree on all entries before it.
        """
        return index < self.first_index or (index <= self.last_index and self.term_at(index) == term)

    def read_entries(self, first: int, count: int) -> list[Entry]:
        """Return up to `count` entries from `first` on; none if the log does not contain `first`."""
        position = first - self.first_index
        return self._entries[position : position + count] if position >= 0 else []

    def entries_from(self, first: int, max_bytes: int) -> list[Entry]:
        """Return the entry at `first`, and as many later ones as fit with it into `max_bytes` of a message."""
        entries: list[Entry] = []
        size_bytes = 0
        for position in range(first - self.first_index, len(self._entries)):
            size_bytes += len(self._entries[position][0]) + ITEM_OVERHEAD_BYTES
            if entries and size_bytes > max_bytes:
                break
            entries.append(self._entries[position])
        return entries

    def first_index_of_term_at(self, index: int) -> int:
        """Return the index of the first uncommitted entry with the same term as the one at `index`, without gaps."""
        term = self.term_at(index)
        while index - 1 > max(self._commit_index, self.first_index) and self.term_at(index - 1) == term:
            index -= 1
        return index

    # Configuration of the members.

    @property
    def configuration(self) -> ClusterConfiguration:
        """The last configuration in the log, committed or not."""
        return self._configurations[-1].configuration

    @property
    def configuration_index(self) -> int:
        """The index of the entry with the current configuration; 0 if the members have never changed."""
        return self._configurations[-1].entry_index

    def configuration_at(self, index: int) -> ClusterConfiguration | None:
        """Return the configuration after the entry at `index`; None if the members had not been changed by then."""
        earlier_changes = [change for change in self._configurations if change.entry_index <= index]
        latest = max(earlier_changes, key=lambda change: change.entry_index)
        return latest.configuration if latest.entry_index else None

    def _track_configuration_entry(self, command: bytes, index: int) -> None:
        if configuration := decode_entry(command):
            self._configurations.append(_LoggedConfiguration(index, configuration))

    # Snapshots.

    def compact(self, index: int) -> None:
        """Drop the entries before `index`, which a durable snapshot covers."""
        assert index <= self._commit_index
        position = index - self.first_index
        if position > 0:
            del self._entries[:position]

    def install_snapshot(self, header: SnapshotHeader) -> None:
        """Replace the whole log by a leader's snapshot. The log must not contain the snapshot's last entry."""
        assert header.index > self._commit_index
        assert not self.contains_entry(header.index, header.term)
        self._entries = [(b"", header.index, header.term)]
        self.origin = header.origin
        self._commit_index = header.index
        self.durable_index = self._taken_index = header.index - 1
        del self._configurations[1:]  # Only the bootstrap configuration stays.
        if header.configuration:
            self._configurations.append(_LoggedConfiguration(header.index, header.configuration))
        self._queue_record(SnapshotInstalled(header.index, header.term))

    # For the writer.

    @property
    def is_dirty(self) -> bool:
        """Whether there are records to write. The commit index alone is written only with the next group."""
        return bool(self._records)

    def take_new_records(self) -> bytes:
        """Return all new records as one group; empty if there are none. Only one group is written at a time."""
        if not self._records:
            return b""
        records = self._records
        self._records = []
        if self._commit_index > self._commit_written:
            self._commit_written = self._commit_index
            records.append(EntriesCommitted(self._commit_index))
        self._taken_index = self.last_index
        self._taken_sequence = self.sequence
        self._taken_term = self._term
        self._taken_bytes = self.unwritten_bytes
        self._hard_state_before_taken = self._hard_state_taken
        self._hard_state_taken = self._encode_hard_state()
        return _encode(records)

    def mark_durable(self) -> None:
        """Mark the group that was taken last as durable."""
        self.durable_index = self._taken_index
        self.durable_sequence = self._taken_sequence
        self.durable_term = self._taken_term
        self.unwritten_bytes -= self._taken_bytes
        self._taken_bytes = 0

    def segment_start_records(self) -> bytes:
        """Return the records that a new segment starts with: term, vote and commit index before the group that was
        taken last. Thus each segment needs other segments only for their entries.
        """
        return self._hard_state_before_taken

    def _hard_state(self) -> HardState:
        if self.join_index:
            return JoinedHardState(self._term, self._vote, self.join_index)
        return HardState(self._term, self._vote)

    def _encode_hard_state(self) -> bytes:
        return _encode([self._hard_state(), EntriesCommitted(self._commit_written)])

    def record_commit(self) -> None:
        """Record the commit index even if there is nothing else to write."""
        self._commit_written = self._commit_index
        self._queue_record(EntriesCommitted(self._commit_index))

    def record_join(self, commit_index: int) -> None:
        """Record `join_index`, before the first entries of a leader."""
        self.join_index = commit_index
        self._queue_record(self._hard_state())

    def _queue_record(self, record: Record) -> None:
        self._records.append(record)
        self.sequence += 1

    # Called by PySyncObj, with its names.

    def add(self, command: bytes, idx: int, term: int) -> None:
        """Append an entry, unless the log contains it. Truncates the log only at a conflict (Raft §5.3). PySyncObj
        would truncate everything after the previous entry, and lose entries that it has acknowledged.
        """
        if idx <= self.last_index:
            if self.contains_entry(idx, term):
                return
            self._truncate(idx)
        assert idx == self.last_index + 1, f"entry {idx} after {self.last_index}"
        assert not self._entries or term >= self._entries[-1][2], "terms never decrease along the log"
        self._entries.append((command, idx, term))
        self.unwritten_bytes += len(command) + _ENTRY_OVERHEAD_BYTES
        self._track_configuration_entry(command, idx)
        self._queue_record(EntryAppended(idx, term, command))

    def _truncate(self, index: int) -> None:
        if index <= self._commit_index:
            raise CommittedEntryOverwritten(
                f"entry {index} conflicts with a leader's, but {self._commit_index} is committed"
            )
        if self._on_truncate:
            self._on_truncate(range(index, self.last_index + 1))
        position = index - self.first_index
        del self._entries[position:]
        while self._configurations[-1].entry_index >= index:
            del self._configurations[-1]
        self.durable_index = min(self.durable_index, index - 1)
        self._taken_index = min(self._taken_index, index - 1)
        self._queue_record(LogTruncated(index))

    def setCurrentTerm(self, term: int, votedForNodeId: str | None) -> None:
        if (term, votedForNodeId) != (self._term, self._vote):
            assert term >= self._term, "terms never decrease"
            self._term = term
            self._vote = votedForNodeId
            self._queue_record(self._hard_state())

    def getCurrentTerm(self) -> int:
        return self._term

    def getVotedForNodeId(self) -> str | None:
        return self._vote

    def setRaftCommitIndex(self, raftCommitIndex: int) -> None:
        self._commit_index = raftCommitIndex

    def getRaftCommitIndex(self) -> int:
        # PySyncObj treats the first entry, the same no-op on every member, as committed and applied.
        return max(1, self._commit_index)

    def __getitem__(self, item: int | slice) -> Entry | list[Entry]:
        return self._entries[item]

    def __len__(self) -> int:
        return len(self._entries)

    def onOneSecondTimer(self) -> None:
        """Does nothing: JournalWriter decides when to write."""

    def _destroy(self) -> None:
        """Does nothing: the disk owns the files."""

    def clear(self) -> None:
        raise AssertionError("only a snapshot may clear the log")

    def deleteEntriesFrom(self, entryFrom: int) -> None:
        raise AssertionError("`add` truncates, at a conflict")

    def deleteEntriesTo(self, entryTo: int) -> None:
        raise AssertionError("only a snapshot may drop the head of the log")
