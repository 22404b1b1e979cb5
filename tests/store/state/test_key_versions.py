"""What a snapshot of the keys holds while the keys change."""

from minik8s.store.state.key_versions import MvccSnapshot
from tests.store.state.machines import delete, machine_after, put


def test_older_versions_leave_out_what_is_compacted_but_not_yet_purged():
    mvcc = machine_after(put(b"a"), put(b"a"), put(b"b"), delete(b"b"), put(b"c")).space.mvcc
    versions = [[mvcc.get(b"a", 2), mvcc.get(b"a")], [*mvcc.changes_at(5)], [mvcc.get(b"c")]]
    pin = MvccSnapshot(revision=6, compact_revision=6, first_batch=6, versions=versions, batches=[mvcc.changes_at(6)])
    assert list(pin.older_versions()) == [mvcc.get(b"a")]
