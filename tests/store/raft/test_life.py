"""What a member may do in the states of its life."""

import asyncio

import pytest

from minik8s.store.raft.catch_up import CatchUpTracker
from minik8s.store.raft.errors import MemberUnavailable
from minik8s.store.raft.life import CATCH_UP, CallKind, LifeFacts, LifeState, MemberLife
from minik8s.store.raft.messages import PreVote, RequestVote
from tests.helpers.clocks import HandClock
from tests.helpers.factories import scenario
from tests.helpers.waiting import until
from tests.sim.control.steered import in_virtual_time
from tests.store.raft.cores import HandCluster
from tests.store.raft.members import QUICK, Members, configs
from tests.store.raft.storages import replay_records


@scenario
async def test_local_read_waits_for_catch_up_if_auth_may_be_on_and_fails_on_a_damaged_member():
    life = MemberLife("a", wait_s=100, may_need_auth=lambda: True)
    call = asyncio.ensure_future(life.admit(CallKind.LOCAL_READ))
    life.update(has_state=True)
    await asyncio.sleep(0)
    assert not call.done()
    life.update(is_current=True)
    await call
    life.update(damage="its hash differs")
    with pytest.raises(MemberUnavailable, match="damaged: its hash differs"):
        await life.admit(CallKind.LOCAL_READ)


@scenario
async def test_joined_member_answers_only_local_reads_while_its_leader_is_down(tmp_path):
    async with Members(configs(tmp_path, "a", **QUICK)) as cluster:
        life = (await cluster.join("b")).life
        await until(lambda: life.state is LifeState.SERVING)
        await cluster.stop("a")
        await until(lambda: life.state is LifeState.CATCHING_UP)
        assert life.answers(CallKind.LOCAL_READ)
        assert not life.answers(CallKind.CURRENT)
        await cluster.start("a")
        await until(lambda: not life.why_not_ready())


def test_member_that_applies_nothing_of_what_is_committed_is_not_ready(tmp_path):
    life, clock = MemberLife("a", facts=LifeFacts(has_state=True, is_current=True)), HandClock()
    tracker = CatchUpTracker(configs(tmp_path, "a", **QUICK)["a"], life, clock)
    for applied_index in (5, 6, 6):
        assert not life.why_not_ready()
        clock.at_s += 10
        tracker.on_leader_commit(9, applied_index)
    assert life.why_not_ready() == "this member is catching up"


@scenario
async def test_catch_up_problem_is_cleared_once_the_member_has_caught_up(tmp_path):
    life = MemberLife("a", facts=LifeFacts(has_state=True))
    life.set_problem(CATCH_UP, "received an unreadable snapshot")
    tracker = CatchUpTracker(configs(tmp_path, "a", **QUICK)["a"], life, HandClock())
    tracking = asyncio.ensure_future(tracker.run(lambda: asyncio.sleep(0), has_leader=lambda: True))
    await until(lambda: life.state is LifeState.SERVING)
    tracking.cancel()
    tracker.fall_behind()
    assert life.why_not_ready() == "this member is catching up"


def test_damaged_leader_steps_down_and_neither_stands_nor_votes():
    cluster = HandCluster()
    cluster.elect("L", "F")
    core = cluster.cores["L"]
    core._life.update(damage="its hash differs")
    cluster.tick("L")
    assert not core.is_leader()
    cluster.queues.clear()
    cluster.clock.at_s += 10
    core.step("F", PreVote(1, 1, 9, 1))
    core.step("F", RequestVote(2, 9, 1))
    cluster.tick("L")
    assert not cluster.waiting("L", "F")


def test_added_member_remembers_where_it_joined_and_votes_for_no_candidate_from_before():
    cluster = HandCluster()
    journal = cluster.journals["F"]
    journal.record_join(50)
    journal.setCurrentTerm(1, None)
    assert replay_records([journal.take_new_records()]).join_index == 50
    for last_index, votes in ((49, 0), (50, 1)):
        cluster.cores["F"].step("G", RequestVote(2, last_index, 1))
        cluster.sync("F")
        assert len(cluster.waiting("F", "G")) == votes


@pytest.mark.parametrize(
    ("facts", "may_need_auth", "kinds"),
    [
        (LifeFacts(), False, [CallKind.STATUS]),
        (LifeFacts(has_state=True), True, [CallKind.STATUS]),
        (LifeFacts(has_state=True), False, [CallKind.STATUS, CallKind.LOCAL_READ]),
        (LifeFacts(has_state=True, is_current=True), True, list(CallKind)),
    ],
)
def test_status_local_reads_and_other_calls_are_allowed_as_the_member_loads_and_catches_up(facts, may_need_auth, kinds):
    life = MemberLife("a", facts=facts, may_need_auth=lambda: may_need_auth)
    assert list(filter(life.answers, CallKind)) == kinds


@pytest.mark.parametrize(("fact", "state", "waited_s"), [("is_joining", "joining", 5), ("is_removed", "removed", 0)])
@in_virtual_time
async def test_call_is_refused_after_a_wait_on_a_joining_member_and_at_once_on_a_removed_one(fact, state, waited_s):
    life = MemberLife("a", wait_s=5)
    life.update(**{fact: True})
    life.set_problem("disk", "the disk is full")
    with pytest.raises(MemberUnavailable, match=f"this member is {state}: the disk is full"):
        await life.admit(CallKind.CURRENT)
    assert asyncio.get_running_loop().time() == waited_s


@in_virtual_time
async def test_listeners_and_waiters_are_notified_only_when_the_state_changes():
    life, states = MemberLife("a"), []
    life.listeners.append(lambda: states.append(life.state))
    change = asyncio.ensure_future(life.wait_for_change())
    life.update(is_current=True)
    await asyncio.sleep(1)
    assert not change.done()
    life.update(has_state=True)
    await change
    assert states == [LifeState.SERVING]
