"""A new cluster has what the lost one had, but for what is left out; its revisions are far beyond."""

import io

import pytest

from minik8s.kit.process.errors import StartError
from minik8s.store.backups import backup, restore_member_data
from minik8s.store.state import commands
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.wire.etcd import rpc_pb2 as rpc


def test_rebuilt_store_has_the_non_excluded_keys_and_a_bumped_revision(tmp_path):
    lost = StoreStateMachine()
    for key in (b"a", b"b/1", b"b/2", b"c"):
        lost.apply(commands.PUT + rpc.PutRequest(key=key).SerializeToString())
    alarm = rpc.AlarmRequest(action=rpc.AlarmRequest.ACTIVATE, memberID=7, alarm=rpc.CORRUPT)
    lost.apply(commands.ALARM + alarm.SerializeToString())
    data = b"".join(backup.encode_backup(lost))
    assert restore_member_data.check_backup(io.BytesIO(data)) == (5, 4)
    restore_member_data.create_from_backup(io.BytesIO(data), [tmp_path / "s0", tmp_path / "s1"], [(b"b/", b"b0")])
    (tmp_path / "s8/snap/1.snap").mkdir(parents=True)  # What cannot be read, as on a bad disk.
    members = {"s8": tmp_path / "s8", "s0": tmp_path / "s0", "s9": tmp_path / "s9"}
    assert restore_member_data.create_from_stopped_members(members, [tmp_path / "again"], [(b"c", b"")]) == ("s0", {})
    with pytest.raises(StartError, match="s9 has no data"):
        restore_member_data.create_from_stopped_members({"s9": tmp_path / "s9"}, [tmp_path / "other"], [])

    revision = 6 + restore_member_data.LEAP
    for name, expected, at in (("s0", {b"a", b"c"}, revision), ("s1", {b"a", b"c"}, revision), ("again", {b"a"}, 0)):
        machine = restore_member_data.read_stopped_member(tmp_path / name, name).machine
        mvcc = machine.space.mvcc
        assert not machine.raised_alarms
        assert {record.key for record in mvcc.live_records()} == expected
        assert mvcc.revision == mvcc.compact_revision == (at or revision + 1 + restore_member_data.LEAP)
