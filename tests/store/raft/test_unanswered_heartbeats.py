"""Which responses tell a leader that its followers hear it in time."""

from minik8s.store.raft.config import RaftConfig
from minik8s.store.raft.unanswered_heartbeats import UnansweredHeartbeats
from tests.store.raft.bytes import PATH


def test_follower_that_responds_only_to_old_questions_is_late():
    series = UnansweredHeartbeats(RaftConfig("a", PATH, {"a": ("h", 1)}, ("h", 1)))
    series.count = 6
    series.on_response("late", 3)
    series.on_response("punctual", 4)
    assert series.punctual_followers({"late", "punctual"}) == {"punctual"}
