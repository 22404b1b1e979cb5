"""What records of a log make of a member's state."""

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from minik8s.store.raft.frames import encode_frame
from minik8s.store.raft.journal import Journal, RecoveredLogState
from minik8s.store.raft.snapshots import SnapshotHeader
from tests.store.raft.bytes import check_log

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
