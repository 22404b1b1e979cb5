"""Writes the log of a member without running it."""

from minik8s.store.raft.journal import Journal
from minik8s.store.raft.messages import CommandBatch, encode_batch
from minik8s.store.raft.wal import LogSegments
from minik8s.store.state import commands
from minik8s.wire.etcd import rpc_pb2 as rpc


def put(key: bytes) -> bytes:
    return commands.PUT + rpc.PutRequest(key=key).SerializeToString()


def write_log(data_dir, *logged: bytes, assigned_name: str = "") -> None:
    """Leave the log of a member `a` that was killed before it recorded any commit."""
    journal = Journal()
    journal.setCurrentTerm(1, None)
    journal.add(b"\1", 1, 0)
    for index, command in enumerate(logged, 2):
        journal.add(encode_batch(CommandBatch("a", 1, index, [command])), index, 1)
    segments = LogSegments(data_dir / "wal", member="a", segment_bytes=1000)
    segments.open()
    segments.assigned_name = assigned_name
    segments.append(journal.take_new_records(), journal.segment_start_records(), journal.last_index)
    segments.close()
