"""What callers are told, and that nothing is ever proposed twice."""

import pytest

from minik8s.store.raft.errors import CommandTooLarge, NoLeader, NotStarted, ProposalTimeout, TooManyProposals
from minik8s.store.raft.messages import CommandBatch, ProposalRefused, ProposeBatch, decode_batch
from minik8s.store.raft.proposer import Proposer
from tests.helpers.clocks import HandClock
from tests.helpers.factories import scenario
from tests.store.raft.cores import config_of


class Desk:
    """A proposer of member `a`, what it logged and what it sent."""

    def __init__(self, **knobs):
        self.clock = HandClock()
        self.logged, self.sent = [], []
        self.proposer = Proposer(
            config_of("a", "abc", **knobs),
            self.clock,
            incarnation=7,
            append=self.logged.append,
            send=lambda peer, message: self.sent.append((peer, message)),
            is_open=True,
        )

    def pump(self, *, term=1, leader="b", connection=1):
        return self.proposer.send_batches(term=term, leader=leader, connection=connection)

    def apply(self, entry, *results):
        self.proposer.on_batch_applied(decode_batch(entry), results)


@scenario
async def test_proposals_wait_for_a_leader_and_are_forwarded_as_one_batch():
    desk = Desk()
    outcomes = [desk.proposer.queue_command(command) for command in (b"x", b"y")]
    desk.pump(leader=None)
    assert not desk.sent
    desk.pump()
    [(peer, message)] = desk.sent
    assert (peer, message.term) == ("b", 1)
    assert decode_batch(message.command) == CommandBatch("a", 7, 1, [b"x", b"y"])
    desk.apply(message.command, "first", "second")
    assert [await outcome for outcome in outcomes] == ["first", "second"]
    assert not desk.proposer.has_work


@scenario
async def test_leader_appends_local_proposals_without_forwarding_them():
    desk = Desk()
    desk.proposer.queue_command(b"x")
    desk.pump(leader="a")
    assert len(desk.logged) == 1
    assert not desk.sent


@scenario
async def test_proposals_of_an_earlier_process_of_this_member_are_ignored():
    desk = Desk()
    outcome = desk.proposer.queue_command(b"x")
    desk.pump()
    desk.proposer.on_batch_applied(CommandBatch("a", 8, 1, [b"x"]), ["wrong"])
    desk.proposer.on_batch_applied(CommandBatch("b", 7, 1, [b"x"]), ["wrong"])
    assert not outcome.done()


@pytest.mark.parametrize("how", ["refused", "passed by a later term"])
@scenario
async def test_batch_is_proposed_again_after_a_refusal_or_an_ended_term(how):
    desk = Desk()
    outcome = desk.proposer.queue_command(b"x")
    desk.pump()
    if how == "refused":
        desk.proposer.on_refused(ProposalRefused(7, 1))
    else:
        desk.proposer.requeue_older_term_batches(2)
    desk.pump(term=2, leader="c")
    assert [(peer, message.sequence) for peer, message in desk.sent] == [("b", 1), ("c", 2)]
    desk.apply(desk.sent[1][1].command, "done")
    assert await outcome == "done"


@scenario
async def test_a_batch_is_not_proposed_again_while_its_term_may_still_commit_it():
    desk = Desk()
    desk.proposer.queue_command(b"x")
    desk.pump()
    desk.proposer.requeue_older_term_batches(1)
    desk.proposer.on_refused(ProposalRefused(8, 1))
    desk.pump(term=2, leader="c")
    desk.pump(term=2, leader="b", connection=2)
    assert len(desk.sent) == 1


@scenario
async def test_batch_is_resent_to_the_same_leader_in_the_same_term_after_a_broken_connection():
    desk = Desk()
    desk.proposer.queue_command(b"x")
    desk.pump()
    desk.pump(connection=2)
    desk.pump(connection=2)
    assert desk.sent == [desk.sent[0]] * 2


def test_leader_deduplicates_forwarded_batches_and_rejects_stale_term_batches():
    desk = Desk()
    desk.proposer.on_propose("b", ProposeBatch(1, 5, 1, b"one"), term=1, is_leader=True)
    desk.proposer.on_propose("b", ProposeBatch(1, 5, 1, b"one"), term=1, is_leader=True)
    # It was logged in term 1: a refusal now would make the peer propose it again.
    desk.proposer.on_propose("b", ProposeBatch(1, 5, 1, b"one"), term=2, is_leader=False)
    assert (desk.logged, desk.sent) == ([b"one"], [])
    desk.proposer.on_propose("b", ProposeBatch(1, 5, 2, b"two"), term=2, is_leader=True)
    desk.proposer.on_propose("b", ProposeBatch(2, 5, 3, b"three"), term=2, is_leader=False)
    assert desk.sent == [("b", ProposalRefused(5, 2)), ("b", ProposalRefused(5, 3))]
    desk.proposer.on_propose("b", ProposeBatch(2, 6, 1, b"new life"), term=2, is_leader=True)
    assert desk.logged == [b"one", b"new life"]


@scenario
async def test_at_most_two_batches_are_in_flight_and_batch_size_is_limited():
    desk = Desk(max_batch_bytes=100)
    for _ in range(10):
        desk.proposer.queue_command(b"x" * 60)
    desk.pump()
    assert [len(decode_batch(message.command).commands) for _, message in desk.sent] == [2, 2]


@scenario
async def test_proposer_under_load_delays_a_batch_briefly_to_collect_more_commands():
    desk = Desk(max_batch_bytes=64)
    for _ in range(64):
        desk.proposer.queue_command(b"x")
    desk.pump()
    desk.proposer.queue_command(b"y")
    until_s = desk.pump()
    assert 0 < until_s - desk.clock.at_s <= desk.proposer.config.linger_max_s + 1e-9
    assert len(desk.sent) == 1
    assert desk.proposer.is_batching
    desk.clock.at_s = (desk.clock.at_s + until_s) / 2
    assert desk.pump() == until_s
    desk.clock.at_s = until_s
    desk.pump()
    assert len(desk.sent) == 2
    desk.apply(desk.sent[0][1].command, *"done")
    assert not desk.proposer.is_batching


@scenario
async def test_expired_proposal_fails_with_timeout_if_sent_and_no_leader_if_unsent():
    desk = Desk()
    sent = desk.proposer.queue_command(b"x")
    desk.pump()
    waiting = desk.proposer.queue_command(b"y")
    desk.clock.at_s += 8
    desk.proposer.fail_timed_out()
    with pytest.raises(ProposalTimeout):
        await sent
    with pytest.raises(NoLeader):
        await waiting
    assert not desk.proposer.has_work


@scenario
async def test_stopping_fails_all_waiting_callers():
    desk = Desk()
    sent = desk.proposer.queue_command(b"x")
    desk.pump()
    waiting = desk.proposer.queue_command(b"y")
    desk.proposer.close()
    with pytest.raises(ProposalTimeout):
        await sent
    with pytest.raises(NotStarted):
        await waiting
    with pytest.raises(NotStarted):
        desk.proposer.queue_command(b"z")


@scenario
async def test_command_of_a_cancelled_caller_is_not_proposed():
    desk = Desk()
    desk.proposer.queue_command(b"x").cancel()
    desk.proposer.queue_command(b"y")
    desk.pump()
    assert decode_batch(desk.sent[0][1].command).commands == [b"y"]


@scenario
async def test_waiting_commands_may_fill_their_limit_of_bytes_and_no_more():
    desk = Desk(max_pending_bytes=10)
    for command in (b"four", b"and 6."):
        desk.proposer.queue_command(command)
    with pytest.raises(TooManyProposals):
        desk.proposer.queue_command(b"x")


@scenario
async def test_command_may_have_the_largest_size_and_no_more():
    desk = Desk(max_command_bytes=4)
    desk.proposer.queue_command(b"four")
    with pytest.raises(CommandTooLarge):
        desk.proposer.queue_command(b"five!")


@pytest.mark.parametrize("limit", ["max_pending_commands", "max_pending_bytes"])
@pytest.mark.parametrize("end", ["applied", "cancelled", "timed out"])
@scenario
async def test_applied_cancelled_or_timed_out_command_frees_one_pending_slot(limit, end):
    desk = Desk(propose_timeout_s=2, **{limit: 2})
    first = desk.proposer.queue_command(b"x")
    if end == "cancelled":
        first.cancel()
    elif end == "applied":
        desk.pump()
    desk.clock.at_s += 1
    second = desk.proposer.queue_command(b"y")
    desk.pump()
    if end == "applied":
        desk.apply(desk.sent[0][1].command, "done")
    elif end == "timed out":
        desk.clock.at_s += 1
        desk.proposer.fail_timed_out()
        desk.proposer.fail_timed_out()
        assert isinstance(first.exception(), ProposalTimeout)
    desk.proposer.queue_command(b"z")
    with pytest.raises(TooManyProposals):
        desk.proposer.queue_command(b"z")
    entry = desk.sent[-1][1].command
    desk.apply(entry, *decode_batch(entry).commands)
    assert second.result() == b"y"


@pytest.mark.parametrize(("leader", "error"), [(None, NoLeader), ("b", ProposalTimeout)])
@scenario
async def test_command_waits_until_its_deadline(leader, error):
    desk = Desk(propose_timeout_s=2)
    outcome = desk.proposer.queue_command(b"x")
    desk.pump(leader=leader)
    for is_over in (False, True):
        desk.clock.at_s += 1
        desk.proposer.fail_timed_out()
        assert (outcome.done(), desk.proposer.has_work) == (is_over, not is_over)
    assert isinstance(outcome.exception(), error)


@pytest.mark.parametrize("leader", [None, "b"])
@scenario
async def test_cancelled_command_leaves_no_work_and_no_empty_batch(leader):
    desk = Desk()
    desk.proposer.queue_command(b"x").cancel()
    desk.pump(leader=leader)
    desk.proposer.fail_timed_out()
    assert (desk.sent, desk.proposer.has_work) == ([], False)


@scenario
async def test_snapshot_leaves_the_outcome_of_a_sent_command_unknown_whatever_arrives_later():
    desk = Desk()
    outcome = desk.proposer.queue_command(b"x")
    desk.pump()
    desk.proposer.on_entries_skipped()
    desk.proposer.on_refused(ProposalRefused(7, 1))
    desk.apply(desk.sent[0][1].command, "late")
    assert isinstance(outcome.exception(), ProposalTimeout)
    assert not desk.proposer.has_work


@scenario
async def test_few_commands_are_sent_at_once_until_two_batches_are_in_flight():
    desk = Desk()
    for sent, is_batching in [(1, False), (2, True), (2, True)]:
        desk.proposer.queue_command(b"x")
        assert (desk.pump(), len(desk.sent), desk.proposer.is_batching) == (None, sent, is_batching)


@scenario
async def test_small_batch_is_held_back_only_while_a_large_one_is_in_flight():
    desk = Desk(linger_above=8)
    for count in (4, 1):
        for _ in range(count):
            desk.proposer.queue_command(b"x")
        desk.pump()
    assert len(desk.sent) == 1
    desk.apply(desk.sent[0][1].command, *"done")
    assert (desk.pump(), len(desk.sent), desk.proposer.is_batching) == (None, 2, False)


@pytest.mark.parametrize(("leader", "count"), [("a", 3), ("b", 2)])
@scenario
async def test_only_a_leader_sends_a_third_batch_when_two_have_stalled_for_a_heartbeat(leader, count):
    desk = Desk()
    for command in (b"1", b"2", b"3"):
        desk.proposer.queue_command(command)
        desk.pump(leader=leader)
    assert len(desk.logged + desk.sent) == 2
    for command in (b"4", b"5"):
        desk.clock.at_s += 2 * desk.proposer.config.heartbeat_s
        desk.proposer.queue_command(command)
        desk.pump(leader=leader)
        assert len(desk.logged + desk.sent) == count
