"""Which responses tell a leader that its followers hear it in time."""

import pytest

from minik8s.store.raft.unanswered_heartbeats import UnansweredHeartbeats
from tests.store.raft.cores import config_of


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
