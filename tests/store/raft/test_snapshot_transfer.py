"""A snapshot on its way to a follower, one chunk at a time."""

import asyncio
import contextlib
from functools import partial
from types import SimpleNamespace

import msgspec
import pytest

from minik8s.store.raft.config import RaftConfig
from minik8s.store.raft.frames import HEAD_BYTES
from minik8s.store.raft.life import MemberLife
from minik8s.store.raft.messages import SnapshotChunkAck
from minik8s.store.raft.snapshot_transfer import SnapshotSender
from minik8s.store.raft.snapshots import SnapshotFrameEncoder, SnapshotHeader, read_header, read_payloads
from minik8s.store.raft.streamed_snapshot import BytesNotKept, StreamedSnapshot
from minik8s.store.step_runner import StepRunner
from tests.helpers.clocks import LoopClock
from tests.sim.control.steered import in_virtual_time
from tests.sim.store import virtual_loop
from tests.store.raft.bytes import PATH, SNAPSHOT
from tests.store.raft.members import config_of_a
from tests.store.raft.storages import MemoryStorage, running

CONFIG = RaftConfig("a", PATH, {"a": ("h", 1), "b": ("h", 2)}, ("h", 1))
HEADER = read_header(PATH, next(read_payloads(PATH, iter([SNAPSHOT]))))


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


def streamed(chunks=(b"state",), kept_bytes=1000):
    runner = StepRunner(LoopClock(), duty=1, activity=lambda: 0)
    return StreamedSnapshot(SnapshotHeader(20, 3, None), iter(chunks), runner, kept_bytes=kept_bytes)


def test_leader_streams_its_state_and_sends_the_file_after_an_interrupted_transfer():
    steps = []

    def send(peer, chunk):
        steps.append(chunk.index if chunk.data else "end")

    sender = SnapshotSender(CONFIG, disk_with_snapshot(HEADER), LoopClock(), send, MemberLife("a"), None, streamed)
    virtual_loop.run(send_while(sender, lambda: not steps))
    virtual_loop.run(send_while(sender, lambda: "end" not in steps))
    virtual_loop.run(send_while(sender, lambda: steps[-1] == "end"))
    assert steps == [20, HEADER.index, "end", 20]


def test_leader_sends_the_file_to_a_follower_that_has_lost_the_start_of_a_streamed_snapshot():
    sent = []

    def send(peer, chunk):
        sent.append((chunk.index, chunk.offset))
        sender.on_ack(peer, SnapshotChunkAck(chunk.term, chunk.index, 0 if len(sent) == 3 else chunk.offset + 50))

    config = msgspec.structs.replace(CONFIG, install_chunk_bytes=50, install_chunks_ahead=1)
    stream = partial(streamed, [b"x" * 20] * 10, kept_bytes=50)
    sender = SnapshotSender(config, disk_with_snapshot(HEADER), LoopClock(), send, MemberLife("a"), None, stream)
    virtual_loop.run(send_while(sender, lambda: len(sent) < 4))
    assert sent == [(20, 0), (20, 50), (20, 100), (HEADER.index, 0)]


@pytest.mark.parametrize("count", [1, 7, 36, 100])
@in_virtual_time
async def test_streamed_snapshot_has_the_bytes_of_a_file_and_can_repeat_recent_ones(count):
    chunks = [b"%d" % number * 20 for number in range(10)]
    reader = streamed(chunks, kept_bytes=2 * count)
    file = b"".join(SnapshotFrameEncoder().encode_file(reader.header, iter(chunks)))
    for offset in range(0, len(file) + count, count):
        for start in (offset, max(offset - 2 * count, 0)):
            assert await reader.read(start, count) == file[start : start + count]
    with pytest.raises(BytesNotKept):
        await reader.read(0, count)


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
