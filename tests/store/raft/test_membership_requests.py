"""Changes of the members and transfers of leadership, one message at a time and in virtual time."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from minik8s.store.raft import errors
from minik8s.store.raft.membership import RaftMembership
from minik8s.store.raft.messages import AppendEntries, MembershipChange, MembershipChangeReply, StaleTerm, TimeoutNow
from tests.helpers.clocks import LoopClock
from tests.sim.control.steered import in_virtual_time
from tests.store.raft.cores import configuration_of, led_cluster

LOST = None  # in place of a reply
ACCEPTED = ""


def membership_of(cluster, name="L"):
    core = cluster.cores[name]
    return RaftMembership(core.config, LoopClock(), Mock(), Mock(), lambda: core, AsyncMock())


def ask(membership, kind, name):
    """Return the reply to a request of F."""
    membership.on_message("F", MembershipChange(7, kind, name, name, 1))
    peer, reply = membership.send.call_args.args
    assert (peer, reply.number) == ("F", 7)
    assert not reply.refusal or (reply.index, reply.term) == (0, 0)
    return reply


def follower_that_is_told(*refusals, index=2):
    """Return the membership of F. Its requests get these answers, the last one for ever, and each arrives twice."""
    membership = membership_of(led_cluster(propose_timeout_s=1.2, read_retry_s=0.5), "F")
    remaining = iter(refusals)

    def answer(peer, change):
        if (refusal := next(remaining, refusals[-1])) is not LOST:
            for _ in range(2):
                membership.on_message(peer, MembershipChangeReply(change.number, index, 1, refusal))

    membership.send.side_effect = answer
    return membership


async def started(call):
    task = asyncio.ensure_future(call)
    await asyncio.sleep(0.1)
    return task


@pytest.mark.parametrize(
    ("kind", "name", "voters", "learners"),
    [
        ("add learner", "X", "LFG", "NX"),
        ("add voter", "X", "LFGX", "N"),
        ("promote", "N", "LFGN", ""),
        ("remove", "G", "LF", "N"),
    ],
)
def test_leader_logs_a_change_and_takes_no_other_before_that_is_committed(kind, name, voters, learners):
    cluster = led_cluster("LFG", "N")
    membership = membership_of(cluster)
    assert ask(membership, kind, name) == MembershipChangeReply(7, 4, 1)
    assert ask(membership, "add learner", "Y").refusal == "ChangeUnderWay"
    assert cluster.journals["L"].configuration == configuration_of(voters, learners)
    assert membership.wake.called


@pytest.mark.parametrize(
    ("voters", "damaged", "kind", "name", "refusal"),
    [
        ("LFG", "", "add voter", "L", "MemberExists"),
        ("LFG", "", "promote", "X", "MemberNotFound"),
        ("LFG", "", "remove", "X", "MemberNotFound"),
        ("LFG", "", "rename", "F", "MembershipRefused"),
        ("LFG", "G", "remove", "F", "QuorumAtRisk"),
        ("LFG", "G", "remove", "G", ACCEPTED),
        ("LFG", "G", "add voter", "X", "QuorumAtRisk"),
        ("LFG", "FG", "add learner", "X", ACCEPTED),
        ("L", "N", "promote", "N", "QuorumAtRisk"),
        ("L", "", "remove", "L", "QuorumAtRisk"),
    ],
)
def test_change_must_be_possible_and_leave_a_healthy_majority(voters, damaged, kind, name, refusal):
    membership = membership_of(led_cluster(voters, "N"))
    membership.is_damaged = lambda peer: peer in damaged
    assert ask(membership, kind, name).refusal == refusal


def test_silent_member_does_not_count_for_the_majority_after_a_change():
    cluster = led_cluster()
    cluster.settle("L", "F", rounds=6)
    assert ask(membership_of(cluster), "remove", "F").why == "without 'F' no majority of voters could be reached"


@pytest.mark.parametrize(
    ("kind", "has", "refusal"), [("promote", 9, ACCEPTED), ("promote", 8, "LearnerNotReady"), ("remove", 8, ACCEPTED)]
)
def test_learner_needs_nine_tenths_of_the_log_for_its_promotion(kind, has, refusal):
    cluster = led_cluster("L", "N")
    for index in range(4, 11):
        cluster.cores["L"].append(b"x")
        if index == has:
            cluster.settle("L", "N", rounds=1)
    assert ask(membership_of(cluster), kind, "N").refusal == refusal


@pytest.mark.parametrize("first", [LOST, "HandsOver", "ChangeUnderWay", "QuorumAtRisk"])
@in_virtual_time
async def test_request_is_repeated_under_a_new_number_after_a_lost_reply_or_a_temporary_refusal(first):
    membership = follower_that_is_told(first, ACCEPTED)
    await membership.change_members("remove", "G")
    requests = [call.args for call in membership.send.call_args_list]
    assert requests == [("L", MembershipChange(number, "remove", "G")) for number in (1, 2)]
    membership.on_message("L", MembershipChangeReply(1, 2, 1))  # A late reply must not raise an error.


@pytest.mark.parametrize(
    ("answers", "error", "after_s"),
    [
        (["MemberNotFound"], errors.MemberNotFound, 0),
        (["OfALaterRelease"], errors.MembershipRefused, 0),
        ([LOST, "MemberExists"], errors.MemberExists, 0.5),
        (["QuorumAtRisk"], errors.QuorumAtRisk, 1),
        (["ChangeUnderWay"], errors.ChangeUnderWay, 1.2),
        ([LOST, "ChangeUnderWay"], errors.ProposalTimeout, 1.2),
        (["HandsOver"], errors.ProposalTimeout, 1.2),
        ([LOST], errors.ProposalTimeout, 1.2),
        ([ACCEPTED], errors.ProposalTimeout, 1.2),
    ],
)
@in_virtual_time
async def test_change_that_is_not_applied_ends_with_its_refusal_or_an_unknown_outcome(answers, error, after_s):
    membership = follower_that_is_told(*answers, index=3)
    began_s = membership.clock.monotonic_s()
    with pytest.raises(error):
        await membership.change_members("remove", "G")
    assert membership.clock.monotonic_s() - began_s == pytest.approx(after_s, abs=0.05)


@pytest.mark.parametrize(
    ("kind", "name", "refusal", "reads"),
    [("add voter", "X", "MemberExists", 1), ("remove", "G", "MemberNotFound", 1), ("remove", "F", "MemberNotFound", 0)],
)
@in_virtual_time
async def test_change_whose_reply_was_lost_succeeds_and_a_remaining_member_catches_up(kind, name, refusal, reads):
    membership = follower_that_is_told(LOST, refusal)
    await membership.change_members(kind, name)
    assert membership.read_index.await_count == reads


@pytest.mark.parametrize(("index", "requests"), [(1, 2), (2, 1)])
@in_virtual_time
async def test_change_is_requested_again_if_a_snapshot_hides_its_entry(index, requests):
    membership = follower_that_is_told(ACCEPTED, "MemberNotFound", index=index)
    membership.core().journal.compact(2)
    await membership.change_members("remove", "G")
    assert membership.send.call_count == requests


@in_virtual_time
async def test_without_a_leader_only_a_change_that_was_never_sent_has_certainly_failed():
    membership = follower_that_is_told(LOST)
    sent = await started(membership.change_members("remove", "G"))
    membership.core().on_disconnected("L")
    with pytest.raises(errors.NoLeader):
        await membership.change_members("remove", "G")
    assert isinstance(sent.exception(), errors.ProposalTimeout)


@in_virtual_time
async def test_member_that_stops_fails_its_open_request():
    membership = follower_that_is_told(LOST)
    change = await started(membership.change_members("remove", "G"))
    membership.close()
    with pytest.raises(errors.ProposalTimeout, match="the member is stopping"):
        await change


@pytest.mark.parametrize(
    ("voters", "learners", "kind", "is_done"),
    [
        ("L", "", "add voter", True),
        ("L", "N", "add voter", True),
        ("L", "X", "promote", False),
        ("LF", "", "add voter", False),
    ],
)
@in_virtual_time
async def test_only_adding_a_second_voter_returns_before_the_change_is_committed(voters, learners, kind, is_done):
    cluster = led_cluster(voters, learners)
    change = await started(membership_of(cluster).change_members(kind, "X", ("X", 1)))
    assert not change.done()
    cluster.sync("L")
    await asyncio.sleep(0.1)
    assert change.done() == is_done
    if is_done:
        await change


@in_virtual_time
async def test_leadership_is_transferred_only_from_the_leader_to_another_connected_voter():
    cluster = led_cluster("LFG", "N")
    cluster.cores["L"].on_disconnected("G")
    await membership_of(cluster).transfer_leadership("L")
    with pytest.raises(errors.NotLeader):
        await membership_of(cluster, "F").transfer_leadership("G")
    for name in "GN":
        with pytest.raises(errors.TransferFailed, match="is not a voter that can be reached"):
            await membership_of(cluster).transfer_leadership(name)


@in_virtual_time
async def test_transfer_waits_for_the_log_of_the_transferee_and_holds_back_changes_until_the_term_ends():
    cluster = led_cluster()
    core, membership = cluster.cores["L"], membership_of(cluster)
    core.append(b"x")
    transfer = await started(membership.transfer_leadership("F"))
    assert (cluster.take("L", "F"), membership.wake.call_count) == ([], 1)
    cluster.settle("L", "F", rounds=1)
    await asyncio.sleep(0.1)
    assert cluster.take("L", "F") == [TimeoutNow(1)]
    assert ask(membership, "add learner", "X").refusal == "ChangeUnderWay"
    core.step("F", StaleTerm(2))
    await asyncio.sleep(0.1)
    assert (membership.is_handing_over, membership.wake.call_count, transfer.done()) == (False, 2, False)
    core.step("F", AppendEntries(2, 0, 3, 3, 1, []))
    await transfer


@in_virtual_time
async def test_transfer_fails_if_another_member_becomes_the_leader():
    cluster = led_cluster()
    cluster.cores["L"].append(b"x")
    transfer = await started(membership_of(cluster).transfer_leadership("F"))
    cluster.cores["L"].step("G", AppendEntries(2, 0, 2, 2, 1, []))
    with pytest.raises(errors.TransferFailed, match="'G' became leader instead of 'F'"):
        await transfer


@pytest.mark.parametrize(("hand_over_s", "damaged", "targets"), [(0.1, "", ["G"]), (9, "G", ["F"]), (0, "", [])])
@in_virtual_time
async def test_leader_that_stops_may_hand_over_to_a_healthy_voter_with_the_longest_log(hand_over_s, damaged, targets):
    cluster = led_cluster(hand_over_s=hand_over_s)
    membership = membership_of(cluster)
    membership.is_damaged = lambda peer: peer == damaged
    cluster.cores["L"].append(b"x")
    cluster.settle("L", "G", rounds=1)
    stopping = await started(membership.transfer_before_stop())
    cluster.deliver("L", "F")
    cluster.deliver("F", "L")
    await stopping
    assert [name for name in "FG" if TimeoutNow(1) in cluster.take("L", name)] == targets


@in_virtual_time
async def test_leader_leaves_its_own_removal_to_a_successor():
    cluster = led_cluster("LF")
    assert ask(membership_of(cluster), "remove", "L").refusal == "HandsOver"
    await asyncio.sleep(0.1)
    assert cluster.take("L", "F") == [TimeoutNow(1)]


@pytest.mark.parametrize(("protects_quorum", "refusal"), [(True, "QuorumAtRisk"), (False, ACCEPTED)])
def test_protection_of_the_quorum_can_be_turned_off(protects_quorum, refusal):
    membership = membership_of(led_cluster(protects_quorum=protects_quorum))
    membership.is_damaged = lambda peer: peer == "G"
    assert ask(membership, "remove", "F").refusal == refusal
