"""Elections: one vote in a term, on disk before it is sent, and nobody deposes a leader that is heard."""

from itertools import permutations

import pytest

from minik8s.store.raft.messages import (
    AppendEntries,
    ConfirmLeadership,
    PreVote,
    PreVoteReply,
    RequestVote,
    StaleTerm,
    TimeoutNow,
    VoteGranted,
)
from tests.store.raft.cores import HandCluster, led_cluster


def kinds(messages):
    return [type(message).__name__ for message in messages]


def test_candidate_requests_votes_only_after_persisting_its_vote():
    cluster = HandCluster(syncs=False)
    cluster.clock.at_s += 10
    cluster.tick("L")
    cluster.deliver("L", "F")
    cluster.deliver("F", "L")
    assert cluster.cores["L"].term() == 1
    assert kinds(cluster.waiting("L", "F")) == []
    cluster.sync("L")
    assert cluster.waiting("L", "F") == [RequestVote(1, 1, 0, is_transfer=False)]


def test_vote_is_sent_only_after_fsync():
    cluster = HandCluster(syncs=False)
    cluster.cores["F"].step("L", RequestVote(1, 1, 0))
    assert cluster.waiting("F", "L") == []
    cluster.sync("F")
    assert cluster.waiting("F", "L") == [VoteGranted(1)]


def test_a_vote_is_given_once_in_a_term_and_survives_a_restart():
    cluster = HandCluster()
    cluster.cores["F"].step("L", RequestVote(1, 1, 0))
    cluster.cores["F"].step("G", RequestVote(1, 1, 0))
    cluster.sync("F")
    assert cluster.waiting("F", "L") == [VoteGranted(1)]
    assert cluster.waiting("F", "G") == []
    assert (cluster.journals["F"].getCurrentTerm(), cluster.journals["F"].getVotedForNodeId()) == (1, "L")


def test_a_repeated_vote_counts_once():
    cluster = HandCluster("LFGHI")
    cluster.clock.at_s += 10
    cluster.tick("L")
    for peer in "FG":
        cluster.deliver("L", peer)
        cluster.deliver(peer, "L")
    core = cluster.cores["L"]
    assert core.term() == 1
    core.step("F", VoteGranted(1))
    core.step("F", VoteGranted(1))
    core.tick()
    assert not core.is_leader()
    core.step("G", VoteGranted(1))
    assert core.is_leader()


def test_member_with_a_live_leader_grants_no_votes():
    cluster = HandCluster()
    cluster.elect("L", "F")
    term = cluster.cores["F"].term()
    for member in "FL":
        cluster.cores[member].step("G", PreVote(term, 1, 99, 99))
        cluster.cores[member].step("G", RequestVote(term + 1, 99, 99))
        assert not [
            message for message in cluster.waiting(member, "G") if isinstance(message, PreVoteReply | VoteGranted)
        ]
        assert cluster.cores[member].term() == term
    cluster.clock.at_s += 2
    cluster.cores["F"].step("G", PreVote(term, 1, 99, 99))
    assert PreVoteReply(term, 1) in cluster.waiting("F", "G")


def test_a_member_without_a_majority_does_not_raise_its_term():
    cluster = HandCluster()
    for _ in range(20):
        cluster.clock.at_s += 5
        cluster.tick("L")
    assert cluster.cores["L"].term() == 0
    assert {type(message) for message in cluster.waiting("L", "F")} == {PreVote}


@pytest.mark.parametrize("seed", range(20))
def test_leader_is_elected_within_a_second_of_startup_or_leader_failure(seed):
    cluster = HandCluster("LFG", seed=seed)

    def elected_after_s(members: str) -> float:
        """How long it takes them, whose messages take 10 ms."""
        began_s = cluster.clock.at_s
        while not any(cluster.cores[member].is_leader() for member in members):
            cluster.clock.at_s += 0.01
            for member in members:
                cluster.tick(member)
            for sender, receiver in permutations(members, 2):
                cluster.deliver(sender, receiver)
        return cluster.clock.at_s - began_s

    assert elected_after_s("LFG") < 1
    leader = next(member for member in "LFG" if cluster.cores[member].is_leader())
    others = "LFG".replace(leader, "")
    cluster.settle(leader, *others)
    for member in others:
        cluster.cores[member].on_disconnected(leader)
    assert elected_after_s(others) < 1


def test_two_members_that_ask_for_pre_votes_at_once_do_not_split_the_vote():
    cluster = HandCluster("LFG")
    cluster.clock.at_s += 5
    for member in "FG":
        cluster.tick(member)
    for _ in range(4):  # Their messages cross.
        sent = len(cluster.waiting("G", "F"))
        cluster.deliver("F", "G")
        cluster.deliver("G", "F", sent)
    assert [(cluster.cores[member].is_leader(), cluster.cores[member].term()) for member in "FG"] == [
        (False, 1),
        (True, 1),
    ]


@pytest.mark.parametrize(("gaps_s", "is_deaf"), [([0.05] * 10, True), ([0.05, 0.45], False)], ids=["deaf", "paused"])
def test_leader_is_deaf_only_if_it_asks_without_a_gap_whether_it_is_heard(gaps_s, is_deaf):
    cluster = HandCluster()
    cluster.elect("L", "F")
    follower = cluster.cores["F"]
    cluster.queues.clear()
    for number, gap_s in enumerate([0, *gaps_s], start=1):
        cluster.clock.at_s += gap_s
        follower.step("L", ConfirmLeadership(follower.term(), -number))
    assert ("PreVote" in kinds(cluster.waiting("F", "G"))) == is_deaf


def test_late_replies_to_rounds_of_pre_vote_that_were_given_up_start_no_election():
    cluster = HandCluster()
    core = cluster.cores["F"]
    for _ in range(2):
        cluster.clock.at_s += 5
        cluster.tick("F")
    late = [PreVoteReply(request.term, request.round) for request in cluster.waiting("F", "L")]
    assert len(late) == 2
    core.step("G", PreVote(0, 1, 99, 0))  # F gives way to a member with a longer log.
    for _ in range(2):
        for reply in late:
            core.step("L", reply)
        assert core.term() == 0
        cluster.clock.at_s += 5
        cluster.tick("F")


def test_follower_does_not_wait_for_its_timeout_when_the_connection_to_the_leader_ends():
    cluster = HandCluster()
    cluster.elect("L", "F")
    follower = cluster.cores["F"]
    timeout_at_s = follower.next_wake_s()
    follower.on_disconnected("L")
    assert follower.next_wake_s() < timeout_at_s


def time_out(cluster, name):
    cluster.clock.at_s += 10
    cluster.tick(name)


@pytest.mark.parametrize("message", [PreVote(0, 1, 9, 9), RequestVote(0, 9, 9), AppendEntries(0, 0, 1, 1, 0, [])])
def test_member_of_an_earlier_term_is_only_told_the_current_one(message):
    cluster = led_cluster()
    cluster.clock.at_s += 10
    cluster.cores["F"].step("G", message)
    assert cluster.take("F", "G") == [StaleTerm(1)]
    assert not cluster.cores["F"].elections.is_leader_fresh


@pytest.mark.parametrize(("index", "term", "is_granted"), [(2, 1, True), (1, 1, False), (9, 0, False), (1, 2, True)])
def test_pre_vote_is_granted_only_to_a_log_that_is_at_least_as_new(index, term, is_granted):
    cluster = led_cluster()
    cluster.clock.at_s += 10
    cluster.cores["F"].step("G", PreVote(2, 7, index, term))
    assert cluster.take("F", "G") == [PreVoteReply(2, 7)] * is_granted


@pytest.mark.parametrize(("rival", "last_index", "yields"), [("F", 2, False), ("F", 3, True), ("L", 2, True)])
def test_pre_candidate_repeats_its_request_unless_it_has_yielded_to_a_longer_log_or_a_later_name(
    rival, last_index, yields
):
    cluster = led_cluster("LFGH")
    time_out(cluster, "G")
    [request] = cluster.take("G", "H")
    cluster.cores["G"].step(rival, PreVote(1, 7, last_index, 1))
    cluster.cores["G"].step("H", PreVote(1, 7, 1, 0))
    assert cluster.take("G", "H") == ([] if yields else [request])


@pytest.mark.parametrize(
    ("news", "campaigns"), [(StaleTerm(1), True), (StaleTerm(2), False), (AppendEntries(1, 0, 2, 2, 1, []), False)]
)
def test_pre_votes_start_no_election_after_a_later_term_or_the_return_of_the_leader(news, campaigns):
    cluster = led_cluster()
    core = cluster.cores["F"]
    time_out(cluster, "F")
    assert core.leader() is None
    [request] = cluster.take("F", "G")
    core.step("L", news)
    core.step("G", PreVoteReply(1, request.round))
    assert cluster.take("F", "G") == [RequestVote(2, 2, 1, is_transfer=False)] * campaigns


def test_learner_does_not_campaign_and_its_vote_is_neither_requested_nor_counted():
    cluster = led_cluster("LFG", "N")
    core = cluster.cores["F"]
    cluster.cores["N"].step("L", TimeoutNow(1))
    time_out(cluster, "N")
    time_out(cluster, "F")
    cluster.deliver("F", "G")
    cluster.deliver("G", "F")
    core.step("N", VoteGranted(2))
    assert (core.term(), core.is_leader()) == (2, False)
    assert cluster.take("N", "F") == cluster.take("F", "N") == []


def test_vote_of_an_earlier_term_does_not_let_a_repeated_vote_count_again():
    cluster = led_cluster("LFGHI")
    core = cluster.cores["F"]
    core.step("L", TimeoutNow(1))
    cluster.sync("F")
    for term in (2, 1, 2):
        core.step("G", VoteGranted(term))
    assert not core.is_leader()


@pytest.mark.parametrize(
    ("sender", "term", "damage", "campaigns"),
    [("L", 1, "", True), ("G", 1, "", False), ("L", 0, "", False), ("L", 1, "its hash differs", False)],
)
def test_only_timeout_now_from_the_current_leader_lets_a_healthy_voter_take_over(sender, term, damage, campaigns):
    cluster = led_cluster()
    cluster.lives["F"].update(damage=damage)
    cluster.cores["F"].step(sender, TimeoutNow(term))
    cluster.sync("F")
    assert cluster.waiting("F", "G") == [RequestVote(2, 2, 1, is_transfer=True)] * campaigns
    assert not (campaigns and cluster.cores["F"].elections.is_leader_fresh)
    cluster.deliver("F", "G")
    cluster.deliver("G", "F")
    assert cluster.cores["F"].is_leader() == campaigns


def test_follower_that_has_refused_a_pre_vote_campaigns_as_soon_as_it_stops_trusting_the_leader():
    cluster = led_cluster()
    core = cluster.cores["F"]
    core.step("G", PreVote(1, 1, 2, 1))
    assert core.next_wake_s() == core.elections.fresh_until_s
    cluster.clock.at_s = core.next_wake_s()
    cluster.tick("F")
    assert kinds(cluster.take("F", "G")) == ["PreVote"]


def test_follower_whose_timer_is_late_waits_briefly_for_the_leader():
    cluster = led_cluster()
    core = cluster.cores["F"]
    cluster.clock.at_s = core.next_wake_s() + 0.1
    cluster.tick("F")
    assert (core.leader(), cluster.take("F", "G")) == ("L", [])
    assert 0 < core.next_wake_s() - cluster.clock.at_s < core.config.heartbeat_s


def test_election_timer_starts_anew_with_the_connection_that_completes_a_majority():
    cluster = HandCluster("LFGHI")
    core = cluster.cores["L"]
    for peer in "GHI":
        core.on_disconnected(peer)
    time_out(cluster, "L")
    assert cluster.take("L", "F") == []
    for peer, starts_anew in [("F", False), ("G", True), ("H", False)]:
        cluster.clock.at_s += 10
        core.on_connected(peer)
        assert (core.next_wake_s() > cluster.clock.at_s) == starts_anew


@pytest.mark.parametrize(("lost", "leader"), [("L", None), ("G", "L")])
def test_follower_gives_up_its_leader_only_with_the_connection_to_it(lost, leader):
    core = led_cluster().cores["F"]
    core.on_disconnected(lost)
    assert (core.leader(), core.elections.is_leader_fresh) == (leader, bool(leader))
