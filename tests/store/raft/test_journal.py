"""What records of a log make of a member's state."""

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from minik8s.store.raft.cluster_configuration import encode_entry
from minik8s.store.raft.config import ITEM_OVERHEAD_BYTES
from minik8s.store.raft.frames import encode_frame
from minik8s.store.raft.journal import (
    CommittedEntryOverwritten,
    EntriesCommitted,
    EntryAppended,
    Journal,
    LogTruncated,
    RecoveredLogState,
    SnapshotInstalled,
)
from minik8s.store.raft.snapshots import SnapshotHeader
from tests.store.raft.bytes import check_log
from tests.store.raft.members import config_of_a
from tests.store.raft.storages import replay_records

records = st.lists(
    st.one_of(
        st.tuples(st.just(1), st.integers(-2, 8), st.integers(0, 3), st.binary(max_size=5)),
        st.tuples(st.just(2), st.integers(-2, 8)),
        st.tuples(st.just(3), st.integers(0, 5), st.none() | st.text(max_size=3)),
        st.tuples(st.just(4), st.integers(-2, 9)),
        st.tuples(st.just(5), st.integers(-2, 9), st.integers(0, 3)),
    ),
    max_size=12,
)


@pytest.mark.long
@settings(max_examples=600, deadline=None)
@given(records)
def test_arbitrary_log_records_are_replayed_or_rejected_without_a_crash(found):
    check_log(encode_frame(1, msgspec.msgpack.encode(found)))


@pytest.mark.parametrize(("index", "term"), [(4, 1), (6, 2)], ids=["one entry too old", "of another cluster"])
def test_snapshot_that_contradicts_the_log_is_refused(index, term):
    entries = [(b"", 5, 1), (b"\1", 6, 1)]  # after a leader's snapshot at 5
    with pytest.raises(ValueError, match="the snapshot ends with"):
        Journal(RecoveredLogState(entries, commit_index=6, snapshot=SnapshotHeader(index, term, None)))


def test_nothing_is_read_from_before_the_first_entry_of_the_log():
    entries = [(b"\1", index, 1) for index in (5, 6, 7)]
    journal = Journal(RecoveredLogState(list(entries), commit_index=7, snapshot=SnapshotHeader(5, 1, None)))
    assert journal.read_entries(5, 10) == entries
    assert journal.read_entries(4, 10) == []


ONE, TWO, THREE = (config_of_a(names).initial_configuration for names in ("a", "ab", "abc"))


def entries_of(terms, first=1):
    return [(b"x", index, term) for index, term in enumerate(terms, first)]


def appended(*indexes):
    return [EntryAppended(index, 1, b"x") for index in indexes]


def journal_of(terms, **state):
    return Journal(RecoveredLogState(entries_of(terms), **state), ONE)


@pytest.mark.parametrize(
    ("group", "indexes", "commit_index", "highest"),
    [
        (appended(1, 2), [1, 2], 0, 2),
        ([*appended(5, 6, 7), EntriesCommitted(5), LogTruncated(6), *appended(6)], [5, 6], 5, 7),
        ([*appended(5, 6, 7), LogTruncated(4)], [], 0, 7),
        ([LogTruncated(4), *appended(4)], [4], 0, 4),
        ([*appended(1, 2), SnapshotInstalled(8, 2)], [8], 8, 8),
    ],
)
def test_records_are_replayed_in_their_order(group, indexes, commit_index, highest):
    state = replay_records([msgspec.msgpack.encode(group)])
    assert [index for _, index, _ in state.entries] == indexes
    assert (state.commit_index, state.highest) == (commit_index, highest)


@pytest.mark.parametrize(
    ("group", "why"),
    [
        (appended(1, 3), "found entry 3, expected 2"),
        (appended(0), "found entry 0"),
        ([*appended(1, 2), EntriesCommitted(2), LogTruncated(2)], "truncation from 2, but 2 is committed"),
    ],
)
def test_records_that_contradict_earlier_ones_are_refused(group, why):
    with pytest.raises(ValueError, match=why):
        replay_records([msgspec.msgpack.encode(group)])


SNAPSHOT_END = (b"", 5, 2)


@pytest.mark.parametrize(
    ("entries", "commit_index", "kept"),
    [
        pytest.param(entries_of([1, 2, 3], 4), 0, entries_of([1, 2, 3], 4), id="around its end"),
        pytest.param(entries_of([1, 2], 4), 0, entries_of([1, 2], 4), id="up to its end"),
        pytest.param(entries_of([3], 6), 0, [SNAPSHOT_END, (b"x", 6, 3)], id="right after it"),
        pytest.param([SNAPSHOT_END], 5, [SNAPSHOT_END], id="installed"),
        pytest.param([], 0, None, id="empty"),
        pytest.param(entries_of([1], 4), 5, None, id="shorter"),
        pytest.param(entries_of([1, 1, 1], 4), 4, None, id="of another leader"),
    ],
)
def test_log_is_kept_if_it_continues_the_snapshot_and_replaced_otherwise(entries, commit_index, kept):
    journal = Journal(RecoveredLogState(list(entries), commit_index=commit_index, snapshot=SnapshotHeader(5, 2, None)))
    assert journal[:] == (kept or [SNAPSHOT_END])
    assert (journal.is_dirty, journal.getRaftCommitIndex(), journal.restored_index) == (kept is None, 5, 5)


def test_new_log_is_empty_and_has_nothing_to_write():
    journal = Journal()
    assert (journal.first_index, journal.last_index, journal.take_new_records()) == (1, 0, b"")
    journal.mark_durable()
    assert (journal.sequence, journal.durable_sequence, journal.unwritten_bytes) == (0, 0, 0)


@pytest.mark.parametrize(
    ("index", "term", "is_contained"), [(1, 9, True), (2, 9, False), (2, 1, True), (3, 2, True), (4, 2, False)]
)
def test_log_contains_compacted_entries_and_those_with_the_same_term(index, term, is_contained):
    journal = journal_of([1, 1, 2], commit_index=2)
    journal.compact(2)
    journal.compact(1)
    assert journal.contains_entry(index, term) is is_contained


@pytest.mark.parametrize(
    ("max_bytes", "count"), [(0, 1), (2 * ITEM_OVERHEAD_BYTES + 1, 1), (2 * ITEM_OVERHEAD_BYTES + 2, 2), (1000, 3)]
)
def test_message_takes_as_many_entries_as_fit_and_at_least_one(max_bytes, count):
    assert journal_of([1] * 4).entries_from(2, max_bytes) == entries_of([1] * count, 2)


@pytest.mark.parametrize(
    ("terms", "commit_index", "first"), [([1, 1, 2, 2, 2], 0, 3), ([1, 1, 2, 2, 2], 3, 4), ([1] * 5, 0, 2)]
)
def test_conflict_goes_back_to_the_first_uncommitted_entry_of_its_term(terms, commit_index, first):
    assert journal_of(terms, commit_index=commit_index).first_index_of_term_at(5) == first


def test_repeated_entry_changes_nothing_and_a_committed_one_is_never_replaced():
    journal = journal_of([1, 1, 1], commit_index=2)
    journal.add(b"x", 2, 1)
    with pytest.raises(CommittedEntryOverwritten):
        journal.add(b"other", 2, 2)
    assert (journal[:], journal.is_dirty) == (entries_of([1, 1, 1]), False)


def test_last_configuration_in_the_log_applies_until_it_is_truncated():
    journal = Journal(RecoveredLogState([(b"x", 1, 1), (encode_entry(TWO), 2, 1)]), ONE)
    journal.add(encode_entry(THREE), 3, 1)
    assert [journal.configuration_at(index) for index in (1, 2, 3)] == [None, TWO, THREE]
    assert (journal.configuration, journal.configuration_index) == (THREE, 3)
    journal.add(b"x", 3, 2)
    assert (journal.configuration, journal.configuration_index) == (TWO, 2)
    journal.add(b"x", 2, 3)
    assert (journal.configuration, journal.configuration_index) == (ONE, 0)


@pytest.mark.parametrize(("members", "expected"), [(None, ONE), (THREE, THREE)])
def test_snapshot_brings_its_members_origin_and_commit_index(members, expected):
    header = SnapshotHeader(5, 2, members, 2, "backup")
    installed = journal_of([1])
    installed.add(encode_entry(TWO), 2, 1)
    installed.install_snapshot(header)
    assert installed.durable_index == 4
    assert replay_records([installed.take_new_records()]).entries == [SNAPSHOT_END]
    for journal in (installed, journal_of([], snapshot=header)):
        assert (journal[:], journal.configuration) == ([SNAPSHOT_END], expected)
        assert (journal.origin, journal.getRaftCommitIndex()) == ("backup", 5)


def test_what_changes_during_a_write_is_durable_only_after_the_next_one():
    journal = journal_of([1])
    journal.setCurrentTerm(1, None)
    journal.add(bytes(1000), 2, 1)
    entry_bytes = journal.unwritten_bytes
    journal.take_new_records()
    journal.setCurrentTerm(2, None)
    journal.add(bytes(1000), 2, 2)
    assert (journal.durable_index, journal.durable_term, journal.durable_sequence) == (1, 0, 0)
    for _ in range(2):
        journal.mark_durable()
        assert (journal.durable_index, journal.durable_term, journal.durable_sequence) == (1, 1, 2)
        assert journal.unwritten_bytes == entry_bytes >= 1000
    journal.take_new_records()
    journal.mark_durable()
    assert (journal.durable_index, journal.durable_term, journal.durable_sequence) == (2, 2, journal.sequence)
    assert journal.unwritten_bytes == 0


@pytest.mark.parametrize("records_commit", [False, True])
def test_new_segment_starts_with_the_state_before_its_first_group(records_commit):
    journal = journal_of([1, 1, 1])
    for term in (2, 3):
        journal.setCurrentTerm(term, f"voted in {term}")
        journal.setRaftCommitIndex(term)
        if records_commit:
            journal.record_commit()
        assert replay_records([journal.take_new_records()]).commit_index == term
    assert replay_records([journal.segment_start_records()]) == RecoveredLogState([], 2, "voted in 2", 2)


def test_join_index_is_written_without_a_new_term():
    journal = Journal()
    journal.record_join(7)
    assert Journal(replay_records([journal.take_new_records()])).join_index == 7


@pytest.mark.parametrize(("method", "arguments"), [("clear", []), ("deleteEntriesFrom", [1]), ("deleteEntriesTo", [1])])
def test_pysyncobj_cannot_delete_entries(method, arguments):
    with pytest.raises(AssertionError):
        getattr(journal_of([1, 1]), method)(*arguments)
