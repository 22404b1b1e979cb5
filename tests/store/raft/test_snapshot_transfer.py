"""A snapshot on its way to a follower, one chunk at a time."""

import asyncio
import contextlib
from types import SimpleNamespace

import msgspec
import pytest

from minik8s.store.raft.config import RaftConfig
from minik8s.store.raft.disk import FileRaftStorage
from minik8s.store.raft.frames import HEAD_BYTES
from minik8s.store.raft.life import CATCH_UP, MemberLife
from minik8s.store.raft.messages import SnapshotChunk, SnapshotChunkAck
from minik8s.store.raft.snapshot_transfer import SnapshotReceiver, SnapshotSender
from minik8s.store.raft.snapshots import SnapshotHeader, read_header, read_payloads
from tests.helpers.clocks import LoopClock
from tests.helpers.factories import scenario
from tests.helpers.waiting import until
from tests.sim.control.steered import in_virtual_time
from tests.sim.store import virtual_loop
from tests.store.raft.bytes import PATH, SNAPSHOT
from tests.store.raft.members import config_of_a
from tests.store.raft.storages import MemoryStorage, running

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


async def send_while(sender, is_wanted, term=3):
    async with asyncio.TaskGroup() as group:
        sender.start(group, "b", term, is_wanted)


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


def test_leader_whose_term_has_ended_during_the_refresh_sends_at_once_in_its_next_term():
    steps = []

    async def refresh():
        steps.append("refresh")

    def send(peer, chunk):
        steps.append(f"send in term {chunk.term}")

    sender = SnapshotSender(CONFIG, disk_with_snapshot(HEADER), LoopClock(), send, MemberLife("a"), None, refresh)
    virtual_loop.run(send_while(sender, lambda: not steps, term=3))
    virtual_loop.run(send_while(sender, lambda: steps[-1] == "refresh", term=4))
    assert steps == ["refresh", "send in term 4"]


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


END = len(SNAPSHOT)


class Leader:
    """Sends SNAPSHOT in chunks of 50 bytes, two of them ahead, and ten in a second. It repeats them after 10 s."""

    def __init__(self, snapshot=SNAPSHOT):
        config = config_of_a(
            install_chunk_bytes=50,
            install_chunks_ahead=2,
            install_bytes_per_s=500,
            install_retry_s=10,
            snapshot_retry_s=30,
            heartbeat_s=1,
        )
        self.disk, self.life = MemoryStorage(snapshot), MemberLife("a")
        self.offsets, self.replaced_s = [], []
        self.is_wanted = True
        self.sender = SnapshotSender(
            config,
            self.disk,
            LoopClock(),
            send=lambda peer, chunk: self.offsets.append(chunk.offset),
            life=self.life,
            replace_snapshot=lambda: self.replaced_s.append(asyncio.get_running_loop().time()),
        )

    @contextlib.asynccontextmanager
    async def sending(self):
        async with running(send_while(self.sender, lambda: self.is_wanted)) as self.task:
            yield self

    async def sent_after(self, acknowledged=None, *, term=3, wait_s=1):
        """The offsets of the chunks that follow an acknowledgement, or silence."""
        self.offsets.clear()
        if acknowledged is not None:
            self.sender.on_ack("b", SnapshotChunkAck(term, HEADER.index, acknowledged))
        await asyncio.sleep(wait_s)
        return self.offsets


@in_virtual_time
async def test_leader_sends_a_few_chunks_ahead_at_a_limited_rate_and_repeats_unacknowledged_ones():
    async with Leader().sending() as leader:
        assert await leader.sent_after(wait_s=0.05) == [0]
        assert await leader.sent_after(150, term=2) == [50]
        assert await leader.sent_after(50, term=2) == []
        assert await leader.sent_after(50, wait_s=0.05) == [100]
        assert await leader.sent_after() == []
        assert await leader.sent_after(50) == []
        assert await leader.sent_after(wait_s=11) == [50, 100]
        assert await leader.sent_after(END - 20) == [END - 20, END]
        assert await leader.sent_after(50) == [50, 100]
        assert (leader.sender.oldest_sent_index(), leader.life.problems) == (HEADER.index, {})
    assert (leader.sender.oldest_sent_index(), leader.disk.open_snapshots) == (None, set())


@in_virtual_time
async def test_leader_skips_what_the_follower_has_and_pauses_after_a_rejection():
    async with Leader().sending() as leader:
        await leader.sent_after(wait_s=0.05)
        assert await leader.sent_after(END - 20) == [END - 20, END]
        assert await leader.sent_after(0, wait_s=9) == []
        assert "it rejects the leader's snapshot" in leader.life.problems["snapshot for b"]
        assert await leader.sent_after(wait_s=3) == [0, 50]
    assert leader.life.problems == {}


@pytest.mark.parametrize(
    "file", [SNAPSHOT[:-1], SNAPSHOT[:-HEAD_BYTES], SNAPSHOT + b"x"], ids=["cut", "no end", "extended"]
)
@in_virtual_time
async def test_damaged_snapshot_is_replaced_at_growing_intervals_while_it_is_wanted(file):
    async with Leader(file).sending() as leader:
        assert await leader.sent_after(wait_s=65) == []
        leader.is_wanted = False
        await asyncio.sleep(2)
        assert (leader.replaced_s, leader.task.done()) == ([0, 10, 30, 60], True)


def chunk(first, end, term=3):
    return SnapshotChunk(term, HEADER.index, HEADER.term, first, SNAPSHOT[first:end])


@pytest.mark.parametrize(
    ("chunks", "responses", "problems"),
    [
        pytest.param(
            [chunk(0, 50), chunk(0, 50), chunk(90, END), chunk(50, END), chunk(END, END)],
            [50, 50, 50, END, SNAPSHOT],
            [],
            id="repeated and lost chunks",
        ),
        pytest.param([chunk(0, 50), chunk(50, 90, term=4), chunk(0, 20, term=4)], [50, 0, 20], [], id="new term"),
        pytest.param([chunk(0, 50), chunk(50, 50), chunk(50, 90)], [50, 0, 0], [CATCH_UP], id="incomplete"),
        pytest.param([chunk(0, 0)], [0], [], id="empty"),
    ],
)
@in_virtual_time
async def test_follower_asks_for_its_next_byte_and_installs_only_a_whole_stored_snapshot(chunks, responses, problems):
    disk, life, steps = MemoryStorage(), MemberLife("a"), []

    async def install(peer, header):
        steps.append(disk.snapshot)

    receiver = SnapshotReceiver(CONFIG, disk, lambda peer, ack: steps.append(ack.next_offset), install, life)
    async with running(receiver.run()):
        for message in chunks:
            receiver.on_chunk("b", message)
        await asyncio.sleep(1)
    assert (steps, list(life.problems), disk.open_snapshots) == (responses, problems, set())
