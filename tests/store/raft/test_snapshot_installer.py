"""Whether a leader's snapshot replaces the log and the state of the follower F, which has committed entry 2."""

import asyncio

import pytest

from minik8s.kit.process.errors import StartError
from minik8s.store.raft.messages import AppendEntries, SnapshotChunk
from minik8s.store.raft.snapshot_installer import SnapshotInstaller
from minik8s.store.raft.snapshots import SnapshotHeader
from tests.sim.control.steered import in_virtual_time
from tests.store.raft.bytes import SNAPSHOT
from tests.store.raft.cores import HandCluster
from tests.store.raft.storages import MemoryStorage


class Follower:
    """Has the entries up to 4 from L, and is its own state machine, which calls `load` in each of six steps."""

    def __init__(self, load=lambda: None):
        self.cluster = HandCluster("LF", apply_slice_s=2, apply_pause_s=1)
        self.core = self.cluster.cores["F"]
        self.load = load
        self.steps = []
        self.installer = SnapshotInstaller(
            self.core, self, MemoryStorage(SNAPSHOT), self.cluster.clock, on_installed=self.steps.append
        )
        self.receive_entries(4)

    def receive_entries(self, last_index):
        self.core.step("L", AppendEntries(1, 0, 2, 1, 0, [(1, b"\1")] * (last_index - 1)))
        self.cluster.tick("F")
        self.cluster.queues.clear()

    def load_steps(self, chunks):
        self.steps.append("load")
        for _ in range(6):
            self.cluster.clock.at_s += 1
            yield self.load()
        return lambda: self.steps.append("replace")

    def acknowledged(self, peer="L"):
        return [reply.next_index - 1 for reply in self.cluster.take("F", peer)]


@pytest.mark.parametrize(
    ("peer", "term", "index", "is_stored", "acknowledged"),
    [("L", 1, 5, True, []), ("L", 1, 3, False, [3]), ("L", 2, 5, False, []), ("G", 1, 5, False, [])],
)
def test_chunk_is_stored_only_if_it_is_from_the_leader_and_the_log_lacks_it(peer, term, index, is_stored, acknowledged):
    follower = Follower()
    assert follower.installer.accept_chunk(peer, SnapshotChunk(term, index, 1, 0, b"x")) is is_stored
    assert follower.acknowledged(peer) == acknowledged


def test_chunk_is_stored_if_the_log_has_an_entry_of_another_term_at_its_index():
    follower = Follower()
    follower.core.step("L", AppendEntries(2, 0, 2, 2, 1, []))
    assert follower.acknowledged() == [2]
    assert follower.installer.accept_chunk("L", SnapshotChunk(2, 3, 2, 0, b"x"))
    assert follower.acknowledged() == []


@pytest.mark.parametrize(("peer", "acknowledged"), [("L", [9]), ("G", [])])
@in_virtual_time
async def test_snapshot_is_loaded_with_pauses_and_acknowledged_only_to_the_leader(peer, acknowledged):
    follower = Follower()
    await follower.installer.install(peer, SnapshotHeader(9, 1, None))
    assert (follower.steps, asyncio.get_running_loop().time()) == (["load", "replace", 9], 3)
    assert (follower.core.journal[:], follower.core.applied_index()) == ([(b"", 9, 1)], 9)
    assert follower.acknowledged(peer) == acknowledged


@pytest.mark.parametrize(
    ("index", "term", "steps"),
    [(2, 7, []), (4, 1, []), (9, 1, ["load"])],
    ids=["committed", "logged", "sent meanwhile"],
)
@in_virtual_time
async def test_snapshot_does_not_replace_entries_that_the_follower_has(index, term, steps):
    follower = Follower(load=lambda: follower.receive_entries(9))
    await follower.installer.install("L", SnapshotHeader(index, term, None))
    assert (follower.steps, follower.acknowledged()) == (steps, [2])


@in_virtual_time
async def test_state_that_cannot_be_loaded_ends_the_member():
    with pytest.raises(StartError, match="unreadable"):
        await Follower(load=lambda: int("unreadable")).installer.install("L", SnapshotHeader(9, 1, None))
