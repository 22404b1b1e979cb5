"""When the journal is written, and what waits for that. Each write takes a second."""

import asyncio

import pytest

from minik8s.store.raft.durability_gate import DurabilityGate
from minik8s.store.raft.journal import Journal
from minik8s.store.raft.messages import VoteGranted
from minik8s.store.raft.writer import JournalWriter
from tests.sim.control.steered import in_virtual_time
from tests.store.raft.storages import MemoryStorage, running


@pytest.mark.parametrize(("timeout_s", "ended_s", "durable_index"), [(5, 2, 3), (1, 1.5, 1)])
@in_virtual_time
async def test_flush_waits_for_all_records_so_far_until_its_time_is_up(timeout_s, ended_s, durable_index):
    journal = Journal()
    writer = JournalWriter(journal, MemoryStorage(write_s=1), DurabilityGate(journal, None), lambda: None)
    async with running(writer.run()):
        journal.add(b"x", 1, 1)
        await writer.flush(0.5)
        journal.add(b"x", 2, 1)
        journal.add(b"x", 3, 1)
        await writer.flush(timeout_s)
        assert (asyncio.get_running_loop().time(), journal.durable_index) == (ended_s, durable_index)


@in_virtual_time
async def test_identity_is_recorded_once_before_the_first_term_and_votes_follow_their_write():
    journal, disk, steps = Journal(), MemoryStorage(write_s=1), []

    def note(step):
        steps.append((step, len(disk.groups)))

    async def record_identity():
        note("identity")

    gate = DurabilityGate(journal, lambda peer, message: note("vote"))
    writer = JournalWriter(journal, disk, gate, lambda: note("written"))
    async with running(writer.run(record_identity)), running(writer.wait_for_first_term()) as first_term:
        journal.add(b"x", 1, 0)
        await writer.flush(5)
        for term in (1, 2):
            assert first_term.done() is (term == 2)
            journal.setCurrentTerm(term, "b")
            gate.send("b", VoteGranted(term))
            writer.wake()
            await asyncio.sleep(5)
    assert steps == [("written", 1), ("identity", 1), ("vote", 2), ("written", 2), ("vote", 3), ("written", 3)]
