"""Linearizable reads, one message at a time."""

import pytest

from minik8s.store.raft.errors import ReadTimeout
from minik8s.store.raft.messages import ReadReply
from minik8s.store.raft.read_index import ReadIndex, read_core_state
from tests.factories import scenario
from tests.store.raft.cores import HandCluster


def reads_of(cluster: HandCluster, name: str) -> ReadIndex:
    core = cluster.cores[name]
    return ReadIndex(core.config, cluster.clock, lambda peer, message: None, lambda: read_core_state(core), True)


@scenario
async def test_read_of_a_member_that_does_not_catch_up_times_out_and_is_forgotten():
    cluster = HandCluster()
    cluster.elect("L", "F")
    reads = reads_of(cluster, "F")
    read = reads.register_read()
    reads.process_reads()
    reads.on_message("L", ReadReply(reads.number, cluster.cores["F"].applied_index() + 1))
    reads.fail_timed_out()
    assert not read.done()
    cluster.clock.at_s += reads.config.read_timeout_s
    reads.fail_timed_out()
    with pytest.raises(ReadTimeout):
        read.result()
    assert not reads.has_work


@scenario
async def test_sole_voter_completes_a_read_in_the_turn_that_takes_it():
    cluster = HandCluster("L")
    cluster.settle("L")
    reads = reads_of(cluster, "L")
    read = reads.register_read()
    reads.process_reads()
    assert read.done()


@scenario
async def test_read_waits_until_its_index_is_applied_and_not_only_committed():
    cluster = HandCluster()
    cluster.elect("L", "F")
    reads, state = reads_of(cluster, "F"), read_core_state(cluster.cores["F"])
    state.commit_index, reads.view = state.applied_index + 100, lambda: state  # A backlog is applied in slices.
    read = reads.register_read()
    reads.process_reads()
    reads.on_message("L", ReadReply(reads.number, state.commit_index))
    reads.process_reads()
    assert not read.done()
    state.applied_index = state.commit_index
    reads.process_reads()
    assert read.done()
