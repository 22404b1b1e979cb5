"""Which responses tell a leader that its followers hear it in time."""

import pytest

from minik8s.store.raft.messages import ConfirmLeadership, LeadershipConfirmed, PreVoteReply, VoteGranted
from minik8s.store.raft.unanswered_heartbeats import UnansweredHeartbeats
from tests.store.raft.cores import HandCluster, config_of, led_cluster


def test_follower_that_responds_only_to_old_questions_is_late():
    series = UnansweredHeartbeats(config_of())
    series.count = 6
    series.on_response("late", 3)
    series.on_response("punctual", 4)
    assert series.punctual_followers({"late", "punctual"}) == {"punctual"}


@pytest.mark.parametrize(
    ("probes", "answered", "is_punctual"),
    [(0, [], True), (1, [], False), (1, [1], True), (1, [2], False), (39, [], False), (40, [], True)],
)
def test_follower_must_answer_a_probe_of_the_series_for_two_election_timeouts(probes, answered, is_punctual):
    series = UnansweredHeartbeats(config_of(heartbeat_s=0.1, election_timeout_s=1))
    series.count += probes
    for number in answered:
        series.on_response("F", number)
    assert series.punctual_followers({"F"}) == ({"F"} if is_punctual else set())


def test_response_does_not_count_for_the_next_series():
    series = UnansweredHeartbeats(config_of())
    series.count = 1
    series.on_response("F", 1)
    series.end_series()
    assert series.count == 0
    series.count = 1
    assert series.punctual_followers({"F"}) == set()


def heartbeat(cluster):
    """Let L send its next heartbeat. Return the numbers of the probes with it, and the time until the following one."""
    core = cluster.cores["L"]
    cluster.clock.at_s = core.next_wake_s() + 1e-6
    cluster.tick("L")
    probes = [message for message in cluster.take("L", "F") if isinstance(message, ConfirmLeadership)]
    return [probe.missed_heartbeats for probe in probes], round(core.next_wake_s() - cluster.clock.at_s, 3)


def test_leader_probes_at_twice_the_rate_of_heartbeats_until_a_majority_responds_in_its_term():
    cluster = led_cluster(heartbeat_s=0.1)
    assert [heartbeat(cluster) for _ in range(3)] == [([], 0.1), ([1], 0.05), ([2], 0.05)]
    for peer, term, expected in [("F", 0, ([3], 0.05)), ("stranger", 1, ([4], 0.05)), ("F", 1, ([], 0.1))]:
        cluster.cores["L"].step(peer, LeadershipConfirmed(term, -2))
        assert heartbeat(cluster) == expected


def test_new_connection_ends_a_series_of_probes():
    cluster = led_cluster(heartbeat_s=0.1)
    for _ in range(3):
        heartbeat(cluster)
    cluster.cores["L"].on_connected("F")
    cluster.tick("L")
    assert heartbeat(cluster) == ([1], 0.05)


def test_follower_answers_a_probe_only_in_its_own_term():
    cluster = led_cluster()
    for term in (0, 1, 2):
        cluster.cores["F"].step("L", ConfirmLeadership.probe(term, 3))
    assert cluster.take("F", "L") == [LeadershipConfirmed(1, -3)]


def test_new_leader_does_not_probe_while_the_first_responses_may_be_on_their_way():
    cluster = HandCluster(heartbeat_s=0.1)
    cluster.clock.at_s += 10
    for reply in (PreVoteReply(0, 1), VoteGranted(1)):
        cluster.tick("L")
        cluster.cores["L"].step("F", reply)
    assert [heartbeat(cluster) for _ in range(3)] == [([], 0.1)] * 3
