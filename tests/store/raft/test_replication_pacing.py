"""Which messages a leader sends at once, and which ones a busy leader sends in rounds."""

from tests.store.raft.cores import HandCluster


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
    assert cluster.cores["L"].next_wake_s() <= cluster.clock.at_s + 0.005
    cluster.clock.at_s = cluster.cores["L"].next_wake_s()
    exchange(cluster, "FG")
    assert applied(cluster) == [index] * 3


def test_busy_leader_replicates_at_once_to_a_follower_with_a_waiting_client():
    cluster = led(is_busy=True)
    index = write(cluster)
    cluster.cores["L"].replicate_now("G", index)
    exchange(cluster, "FG")
    assert cluster.cores["G"].applied_index() == index


def test_busy_leader_switches_to_another_follower_when_the_preferred_one_stalls():
    cluster = led(is_busy=True)
    index = write(cluster, "G")
    assert cluster.cores["L"].commit_index() < index
    for _ in range(2):
        cluster.clock.at_s += 0.0051
        exchange(cluster, "G")
    index = write(cluster, "G")
    assert cluster.cores["L"].commit_index() == index
