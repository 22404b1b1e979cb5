"""The simulation is not blind: take out a safeguard, and a seed shows it.

Replacing our own code is against the style everywhere but here, where the missing code is the point.
"""

import asyncio
import contextlib
import random
import re

import pytest

from minik8s.store.raft.core import RaftCore
from minik8s.store.raft.durability_gate import DurabilityGate
from minik8s.store.raft.journal import Journal
from minik8s.store.raft.messages import AppendEntries
from minik8s.store.raft.proposer import Proposer
from minik8s.store.raft.read_index import ReadIndex
from tests.sim.store.story import Clients, simulate
from tests.sim.store.virtual_loop import run
from tests.sim.store.world import CALM, Faults, World

SLOW_DISKS = Faults(slow_sync=0.3, slow_sync_s=0.5, mean_between_s=0.7)
"""Many crashes during a write, which is when it matters what is durable."""


def promises_before_they_are_durable(patch):
    patch.setattr(DurabilityGate, "send", lambda self, peer, message: self._send(peer, message))


def counts_itself_before_its_disk_has_it(patch):
    original = RaftCore._committable_index

    def committable_index(self):
        durable, self.journal.durable_index = self.journal.durable_index, self.journal.last_index
        try:
            return original(self)
        finally:
            self.journal.durable_index = durable

    patch.setattr(RaftCore, "_committable_index", committable_index)


def truncates_what_follows_any_append(patch):
    def entries(self, first, count=None, size=None):
        return self.journal[first - 1 :] if count is None else self.journal[first - 1 : first - 1 + count]

    def delete(self, first):
        if first < len(self):
            self._truncate(first + 1)

    patch.setattr(RaftCore, "_SyncObj__getEntries", entries)
    patch.setattr(Journal, "deleteEntriesFrom", delete)


def commits_what_no_message_verified(patch):
    original = RaftCore._on_append

    def on_append(self, peer, message):
        original(self, peer, message)
        if message.term == self.term() and isinstance(message, AppendEntries):
            commit = min(message.commit_index, self.journal.last_index)
            self._SyncObj__raftCommitIndex = max(self.commit_index(), commit)

    patch.setattr(RaftCore, "_on_append", on_append)


def proposes_again_as_soon_as_a_later_term_is_seen(patch):
    original = Proposer.send_batches

    def pump(self, *, term, leader, connection):
        self.requeue_older_term_batches(term)
        return original(self, term=term, leader=leader, connection=connection)

    patch.setattr(Proposer, "send_batches", pump)


def reads_without_confirming_that_it_leads(patch):
    def ask_peers(self, round_, view, *, everyone=False):
        round_.confirmed.update(self.config.member_names)

    patch.setattr(ReadIndex, "_request_confirmations", ask_peers)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("safeguard_out", "first_seed", "faults"),
    [
        (promises_before_they_are_durable, 6, SLOW_DISKS),
        (truncates_what_follows_any_append, 1, None),
        (commits_what_no_message_verified, 2, None),
        (proposes_again_as_soon_as_a_later_term_is_seen, 2, None),
    ],
    ids=lambda value: getattr(value, "__name__", ""),
)
def test_simulation_detects_a_violation_when_a_raft_safeguard_is_removed(
    safeguard_out, first_seed, faults, monkeypatch
):
    safeguard_out(monkeypatch)
    with pytest.raises(AssertionError, match="seed") as violation:
        # Which seed shows it changes with every change of timing; the first named one did when this was written.
        for seed in range(first_seed, first_seed + 25):
            simulate(seed, faults=faults)
    assert not re.search("TypeError|AttributeError", str(violation.value)), "the patch does not fit the source"


async def crash_of_a_leader_with_a_stalled_disk(seed):
    """Random faults rarely lead here: only one follower has a write, and the other two members continue without it."""
    world = World(seed, faults=CALM)
    clients = Clients(world, random.Random(seed))
    for name in world.names:
        world.start(name)
    await asyncio.sleep(5)
    leader = world.seats[world.leader().name]
    holder, other = (name for name in world.names if name != leader.name)
    leader.disk.stalled_until_s = asyncio.get_running_loop().time() + 1
    world.cut = {(leader.name, other)}
    with contextlib.suppress(TimeoutError):
        await clients.write(timeout_s=0.2, seat=leader)
    world.cut = {(holder, name) for name in world.names}
    await world.crash(leader.name)
    world.start(leader.name)
    await asyncio.sleep(5)
    with contextlib.suppress(TimeoutError):
        await clients.write(timeout_s=5, seat=world.seats[other])
    world.check(world.violation is None, str(world.violation))


def test_write_is_lost_only_if_the_leader_counts_itself_before_its_disk_has_it(monkeypatch):
    run(crash_of_a_leader_with_a_stalled_disk(1))
    counts_itself_before_its_disk_has_it(monkeypatch)
    with pytest.raises(AssertionError, match="members differ"):
        run(crash_of_a_leader_with_a_stalled_disk(1))


async def read_at_a_deposed_leader(seed):
    """Random faults hardly ever lead here: a leader that is cut off steps down after 1.5 s."""
    world = World(seed, faults=CALM)
    clients = Clients(world, random.Random(seed))
    for name in world.names:
        world.start(name)
    await asyncio.sleep(5)
    assert await clients.write()
    old = world.seats[world.leader().name]
    others = [name for name in world.names if name != old.name]
    for name in others:
        world.cut |= {(old.name, name), (name, old.name)}
        world.break_link(old.name, name)
    assert await clients.write(seat=world.seats[others[0]])
    assert old.node.is_leader
    await clients.read(old)


def test_deposed_leader_serves_a_stale_read_only_if_leadership_check_is_removed(monkeypatch):
    run(read_at_a_deposed_leader(1))
    reads_without_confirming_that_it_leads(monkeypatch)
    with pytest.raises(AssertionError, match="read 1 after 2 was acknowledged"):
        run(read_at_a_deposed_leader(1))
