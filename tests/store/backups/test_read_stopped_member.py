"""What one member has is enough for a new cluster."""

import pytest

from minik8s.kit.process.errors import StartError
from minik8s.store.backups import restore_member_data
from minik8s.store.raft.cluster_configuration import ClusterConfiguration, MemberAddress, encode_entry
from minik8s.store.raft.journal import Journal
from minik8s.store.raft.messages import CommandBatch, encode_batch
from minik8s.store.raft.wal import LogSegments
from minik8s.store.state import commands
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.wire.etcd import rpc_pb2 as rpc


def put(key: str) -> bytes:
    return commands.PUT + rpc.PutRequest(key=key.encode()).SerializeToString()


def test_recovery_reads_the_snapshot_and_all_later_entries_even_uncommitted_ones(tmp_path):
    machine = StoreStateMachine()
    machine.apply(put("from the snapshot"))
    restore_member_data.write_member_data(machine, tmp_path / "s1")
    segments = LogSegments(tmp_path / "s1/wal", member="s1", segment_bytes=1 << 20)
    state = segments.open()
    state.snapshot = restore_member_data.SnapshotDirectory(tmp_path / "s1/snap").open()
    journal = Journal(state)
    journal.add(b"\1", journal.last_index + 1, 2)  # a new leader's
    journal.add(encode_batch(CommandBatch("s2", 1, 1, [put("a"), put("b")])), journal.last_index + 1, 2)
    both = ClusterConfiguration({"s1": MemberAddress("192.0.2.1", 1), "s2": MemberAddress("192.0.2.2", 1)})
    journal.add(encode_entry(both), journal.last_index + 1, 3)
    segments.append(journal.take_new_records(), journal.segment_start_records(), journal.last_index)
    segments.close()

    for _ in range(2):  # It changes nothing.
        found = restore_member_data.read_stopped_member(tmp_path / "s1", "s1")
        assert (found.position, found.members) == ((3, 1003), {"s1": "192.0.2.1", "s2": "192.0.2.2"})
        assert {record.key for record in found.machine.space.mvcc.live_records()} == {b"from the snapshot", b"a", b"b"}
    with pytest.raises(StartError, match="belongs to member 's1'"):
        restore_member_data.read_stopped_member(tmp_path / "s1", "s2")


def test_recovery_from_a_member_without_data_is_rejected(tmp_path):
    with pytest.raises(StartError, match="has no data"):
        restore_member_data.read_stopped_member(tmp_path / "s1", "s1")
    (tmp_path / "s2").mkdir()
    with pytest.raises(StartError, match="has no data"):
        restore_member_data.read_stopped_member(tmp_path / "s2", "s2")


def test_new_cluster_does_not_continue_with_the_data_of_a_corrupt_member(tmp_path):
    machine = StoreStateMachine()
    machine.apply(commands.mark_corrupt_command(rpc.Member(ID=1, name="s1"), is_corrupt=True))
    data = {name: tmp_path / name for name in ("s1", "s2")}
    for directory in data.values():
        restore_member_data.write_member_data(machine, directory)
    assert restore_member_data.create_from_stopped_members(data, [], [])[0] == "s2"
    with pytest.raises(StartError, match="CORRUPT is raised for s1"):
        restore_member_data.create_from_stopped_members({"s1": data["s1"]}, [], [])
