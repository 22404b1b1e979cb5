"""A snapshot on its way to a follower, one chunk at a time."""

import asyncio
from types import SimpleNamespace

import msgspec

from minik8s.kit.time.clock import LoopClock
from minik8s.store.raft.config import RaftConfig
from minik8s.store.raft.disk import FileRaftStorage
from minik8s.store.raft.life import MemberLife
from minik8s.store.raft.messages import SnapshotChunk, SnapshotChunkAck
from minik8s.store.raft.snapshot_transfer import SnapshotReceiver, SnapshotSender
from minik8s.store.raft.snapshots import SnapshotHeader, read_header, read_payloads
from tests.factories import scenario
from tests.sim.store import virtual_loop
from tests.store.raft.bytes import PATH, SNAPSHOT
from tests.waiting import until

CONFIG = RaftConfig("a", PATH, {"a": ("h", 1), "b": ("h", 2)}, ("h", 1))
HEADER = read_header(PATH, next(read_payloads(PATH, iter([SNAPSHOT]))))


@scenario
async def test_follower_that_missed_the_start_of_a_snapshot_asks_for_it_from_the_beginning():
    sent = []
    receiver = SnapshotReceiver(CONFIG, None, lambda *message: sent.append(message), None, MemberLife("a"))
    receiving = asyncio.ensure_future(receiver.run())
    receiver.on_chunk("b", SnapshotChunk(3, 7, 2, 500, b"middle"))
    assert await until(lambda: sent) == [("b", SnapshotChunkAck(3, 7, 0))]
    receiving.cancel()


def disk_with_snapshot(header):
    """A storage whose current snapshot has this header, and whose file has the bytes SNAPSHOT."""

    async def read(offset, count):
        return SNAPSHOT[offset : offset + count]

    return SimpleNamespace(open_snapshot=lambda: SimpleNamespace(header=header, read=read, close=lambda: None))


async def send_while(sender, is_wanted):
    async with asyncio.TaskGroup() as group:
        sender.start(group, "b", 3, is_wanted)


def test_leader_replaces_a_snapshot_file_that_holds_another_snapshot_instead_of_sending_it():
    steps = []
    sender = SnapshotSender(
        CONFIG,
        disk_with_snapshot(SnapshotHeader(12, 2, None)),
        LoopClock(),
        send=lambda peer, message: steps.append("send"),
        life=MemberLife("a"),
        replace_snapshot=lambda: steps.append("replace"),
    )
    virtual_loop.run(send_while(sender, lambda: not steps))
    assert steps == ["replace"]


def test_leader_refreshes_its_snapshot_before_it_sends_it():
    steps = []

    async def refresh():
        steps.append("refresh")

    def send(peer, message):
        steps.append("send")

    sender = SnapshotSender(CONFIG, disk_with_snapshot(HEADER), LoopClock(), send, MemberLife("a"), None, refresh)
    virtual_loop.run(send_while(sender, lambda: "send" not in steps))
    assert steps == ["refresh", "send"]


def test_leader_keeps_the_snapshot_of_an_interrupted_transfer():
    steps = []

    async def refresh():
        steps.append("refresh")

    def send(peer, chunk):
        steps.append("data" if chunk.data else "end")

    sender = SnapshotSender(CONFIG, disk_with_snapshot(HEADER), LoopClock(), send, MemberLife("a"), None, refresh)
    virtual_loop.run(send_while(sender, lambda: "data" not in steps))
    virtual_loop.run(send_while(sender, lambda: "end" not in steps))
    virtual_loop.run(send_while(sender, lambda: steps[-1] != "data"))
    assert steps == ["refresh", "data", "data", "end", "refresh", "data"]


def test_leader_begins_again_at_once_for_a_follower_that_was_restarted_during_the_transfer():
    offsets, problems = [], []
    life = SimpleNamespace(set_problem=lambda subject, problem: problems.append(problem))

    def send(peer, chunk):
        offsets.append(chunk.offset)
        has_restarted = len(offsets) == 2
        sender.on_ack(peer, SnapshotChunkAck(chunk.term, chunk.index, 0 if has_restarted else chunk.offset + 10))

    config = msgspec.structs.replace(CONFIG, install_chunk_bytes=10, install_chunks_ahead=1)
    sender = SnapshotSender(config, disk_with_snapshot(HEADER), LoopClock(), send, life, replace_snapshot=None)
    virtual_loop.run(send_while(sender, lambda: len(offsets) < 4))
    assert offsets == [0, 10, 0, 10]
    assert not any(problems)


@scenario
async def test_follower_installs_a_whole_snapshot_once_and_does_not_ask_for_it_again(tmp_path):
    disk = FileRaftStorage(msgspec.structs.replace(CONFIG, data_dir=tmp_path))
    await disk.open()
    acks, installed = [], []

    async def install(peer, header):
        installed.append(header)

    receiver = SnapshotReceiver(
        CONFIG,
        disk,
        send=lambda peer, ack: acks.append((ack.index, ack.next_offset)),
        install=install,
        life=MemberLife("a"),
    )
    receiving = asyncio.ensure_future(receiver.run())
    for offset, data in ((0, SNAPSHOT), (len(SNAPSHOT), b""), (len(SNAPSHOT), b"")):
        receiver.on_chunk("b", SnapshotChunk(3, HEADER.index, HEADER.term, offset, data))
    receiver.on_chunk("b", SnapshotChunk(3, 20, 3, 500, b"The response to this chunk comes last."))
    await until(lambda: (20, 0) in acks)
    receiving.cancel()
    disk.close()
    assert installed == [HEADER]
    assert acks == [(HEADER.index, len(SNAPSHOT)), (20, 0)]
