"""Which messages a leader sends at once, and which ones a busy leader sends in rounds."""

from minik8s.store.raft.replication_pacing import ReplicationPacing
from tests.store.raft.cores import HandCluster, config_of


def led(*, is_busy: bool) -> HandCluster:
    """A cluster with the leader L, in which every member has applied everything. A round has just begun."""
    cluster = HandCluster()
    cluster.elect("L", "F")
    cluster.settle("L", "F", "G")
    if is_busy:
        for _ in range(8):
            write(cluster)
        cluster.clock.at_s += 0.006
        exchange(cluster, "FG")
    return cluster


def write(cluster: HandCluster, followers: str = "FG") -> int:
    cluster.cores["L"].append(b"\0x")
    exchange(cluster, followers)
    return cluster.journals["L"].last_index


def exchange(cluster: HandCluster, followers: str) -> None:
    """Deliver messages while no time passes."""
    for _ in range(3):
        cluster.tick("L")
        for name in followers:
            cluster.deliver("L", name)
            cluster.tick(name)
            cluster.deliver(name, "L")


def applied(cluster: HandCluster) -> list[int]:
    return [cluster.cores[name].applied_index() for name in "LFG"]


def test_followers_of_a_leader_with_few_writes_apply_them_at_once():
    cluster = led(is_busy=False)
    index = write(cluster)
    assert applied(cluster) == [index] * 3


def test_busy_leader_commits_with_one_follower_and_updates_the_other_next_round():
    cluster = led(is_busy=True)
    index = write(cluster)
    assert applied(cluster) == [index, index - 1, index - 1]
    assert [cluster.journals[name].last_index for name in "FG"] == [index, index - 1]
    assert not cluster.cores["L"].may_announce_commit_later()
    assert cluster.cores["L"].next_wake_s() <= cluster.clock.at_s + 0.005
    cluster.clock.at_s = cluster.cores["L"].next_wake_s()
    exchange(cluster, "FG")
    assert applied(cluster) == [index] * 3
    assert cluster.cores["L"].next_wake_s() > cluster.clock.at_s + 0.01


def test_busy_leader_replicates_at_once_to_a_follower_with_a_waiting_client():
    cluster = led(is_busy=True)
    index = write(cluster)
    cluster.cores["L"].replicate_now("G", index)
    exchange(cluster, "FG")
    assert cluster.cores["G"].applied_index() == index
    write(cluster)
    assert cluster.journals["G"].last_index == index


def test_busy_leader_switches_to_another_follower_when_the_preferred_one_stalls():
    cluster = led(is_busy=True)
    index = write(cluster, "G")
    assert cluster.cores["L"].commit_index() < index
    for _ in range(2):
        cluster.clock.at_s += 0.0051
        exchange(cluster, "G")
    index = write(cluster, "G")
    assert cluster.cores["L"].commit_index() == index


def test_busy_leader_prefers_the_most_complete_logs_and_keeps_its_choice_at_a_tie():
    pacing = ReplicationPacing(config_of())
    for match_index, prompt in [(4, ["G"]), (5, ["G"]), (6, ["F"])]:
        pacing.begin_round(0, {"F": match_index, "G": 5}, quorum=2)
        assert pacing.prompt == prompt


def test_heartbeat_of_a_busy_leader_reaches_all_followers_between_two_rounds():
    cluster = led(is_busy=True)
    cluster.cores["L"].replicate(is_heartbeat=True)
    assert [len(cluster.take("L", name)) for name in "FG"] == [1, 1]
