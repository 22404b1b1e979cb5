"""A follower stores and loads a snapshot while it arrives, and changes nothing before it has all of it."""

import asyncio

import msgspec
import pytest

from minik8s.store.raft.config import RaftConfig
from minik8s.store.raft.disk import FileRaftStorage
from minik8s.store.raft.errors import LogWriteFailed
from minik8s.store.raft.life import CATCH_UP, MemberLife
from minik8s.store.raft.messages import SnapshotChunk, SnapshotChunkAck
from minik8s.store.raft.snapshot_receiver import SnapshotReceiver
from minik8s.store.raft.snapshots import SnapshotFrameEncoder, read_header, read_payloads
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.store.steps import finish
from tests.helpers.clocks import LoopClock
from tests.helpers.factories import scenario
from tests.helpers.waiting import until
from tests.sim.control.steered import in_virtual_time
from tests.store.raft.bytes import PATH, SNAPSHOT
from tests.store.raft.storages import MemoryStorage, running
from tests.store.state.machines import machine_after, put, summary

CONFIG = RaftConfig("a", PATH, {"a": ("h", 1), "b": ("h", 2)}, ("h", 1))
HEADER = read_header(PATH, next(read_payloads(PATH, iter([SNAPSHOT]))))
END = len(SNAPSHOT)


def new_receiver(disk, send, install, life=None, machine=None):
    return SnapshotReceiver(
        CONFIG, disk, machine or StoreStateMachine(), LoopClock(), send, install, life or MemberLife("a")
    )


@scenario
async def test_follower_that_missed_the_start_of_a_snapshot_asks_for_it_from_the_beginning():
    sent = []
    receiver = new_receiver(None, lambda *message: sent.append(message), None)
    receiving = asyncio.ensure_future(receiver.run())
    receiver.on_chunk("b", SnapshotChunk(3, 7, 2, 500, b"middle"))
    assert await until(lambda: sent) == [("b", SnapshotChunkAck(3, 7, 0))]
    receiving.cancel()


@scenario
async def test_follower_installs_a_whole_snapshot_once_and_does_not_ask_for_it_again(tmp_path):
    disk = FileRaftStorage(msgspec.structs.replace(CONFIG, data_dir=tmp_path))
    await disk.open()
    acks, installed = [], []

    async def install(peer, header, state):
        installed.append(header)

    receiver = new_receiver(disk, lambda peer, ack: acks.append((ack.index, ack.next_offset)), install)
    receiving = asyncio.ensure_future(receiver.run())
    for offset, data in ((0, SNAPSHOT), (len(SNAPSHOT), b""), (len(SNAPSHOT), b"")):
        receiver.on_chunk("b", SnapshotChunk(3, HEADER.index, HEADER.term, offset, data))
    receiver.on_chunk("b", SnapshotChunk(3, 20, 3, 500, b"The response to this chunk comes last."))
    await until(lambda: (20, 0) in acks)
    receiving.cancel()
    disk.close()
    assert installed == [HEADER]
    assert acks == [(HEADER.index, len(SNAPSHOT)), (20, 0)]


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

    async def install(peer, header, state):
        steps.append(disk.snapshot)

    receiver = new_receiver(disk, lambda peer, ack: steps.append(ack.next_offset), install, life)
    async with running(receiver.run()):
        for message in chunks:
            receiver.on_chunk("b", message)
        await asyncio.sleep(1)
    assert (steps, list(life.problems), disk.open_snapshots) == (responses, problems, set())


class Transfer:
    """Brings the state of a leader with 1,200 keys to a follower that has another key."""

    def __init__(self):
        self.leader = machine_after(*(put(b"key%d" % number, b"value") for number in range(1200)))
        self.machine = machine_after(put(b"own", b"value"))
        self.file = b"".join(SnapshotFrameEncoder().encode_file(HEADER, self.leader.snapshot()))
        self.disk = MemoryStorage()
        self.states = []
        self.receiver = new_receiver(self.disk, lambda peer, ack: None, self.install, machine=self.machine)

    async def install(self, peer, header, state):
        assert self.disk.snapshot == self.file
        self.states.append(state)

    async def send(self, start, end, term=3):
        for offset in range(start, end, 5000):
            data = self.file[offset : min(offset + 5000, end)]
            self.receiver.on_chunk("b", SnapshotChunk(term, HEADER.index, HEADER.term, offset, data))
        if end == len(self.file):
            self.receiver.on_chunk("b", SnapshotChunk(term, HEADER.index, HEADER.term, end, b""))
        await asyncio.sleep(1)


@pytest.mark.parametrize("is_resumed", [False, True], ids=["sent again", "resumed"])
@in_virtual_time
async def test_state_is_loaded_while_it_arrives_and_a_broken_transfer_changes_nothing(is_resumed):
    transfer = Transfer()
    before = summary(transfer.machine)
    break_offset = len(transfer.file) - 100
    async with running(transfer.receiver.run()):
        await transfer.send(0, break_offset)
        assert (transfer.states, summary(transfer.machine)) == ([], before)
        await transfer.send(break_offset if is_resumed else 0, len(transfer.file), term=3 if is_resumed else 4)
    [state] = transfer.states
    replace_state = finish(state.remaining_steps())
    assert summary(transfer.machine) == before
    replace_state()
    assert summary(transfer.machine) == summary(transfer.leader)


@in_virtual_time
async def test_long_pause_of_a_transfer_frees_the_loaded_part_and_keeps_the_file():
    transfer = Transfer()
    async with running(transfer.receiver.run()):
        await transfer.send(0, 30_000)
        await asyncio.sleep(CONFIG.snapshot_retry_s)
        await transfer.send(30_000, len(transfer.file))
    assert transfer.states == [None]


@in_virtual_time
async def test_state_with_an_unreadable_chunk_is_left_to_the_file():
    transfer = Transfer()
    transfer.file = b"".join(SnapshotFrameEncoder().encode_file(HEADER, iter([*transfer.leader.snapshot(), b"?"])))
    async with running(transfer.receiver.run()):
        await transfer.send(0, len(transfer.file))
    assert [state.remaining_steps() for state in transfer.states] == [None]


@pytest.mark.parametrize("failing_write", [1, 2, 3])
@in_virtual_time
async def test_write_that_fails_in_the_background_ends_the_member_before_it_installs(failing_write):
    transfer = Transfer()
    draft = transfer.disk.new_snapshot_draft("received")
    writes = []

    async def write(data):
        writes.append(data)
        await asyncio.sleep(0.1)
        if len(writes) == failing_write:
            raise LogWriteFailed("no space")

    draft.write = write
    transfer.disk.new_snapshot_draft = lambda name: draft
    receiving = asyncio.ensure_future(transfer.receiver.run())
    await transfer.send(0, 10_000)
    await transfer.send(10_000, len(transfer.file))
    with pytest.raises(LogWriteFailed):
        await receiving
    assert (transfer.states, transfer.disk.open_snapshots) == ([], set())
