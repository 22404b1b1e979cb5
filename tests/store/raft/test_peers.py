"""Whom a member connects and replicates to while the members change."""

import pytest

from minik8s.store.raft.cluster_configuration import encode_entry
from minik8s.store.raft.messages import AppendEntries, StaleTerm
from tests.store.raft.cores import HandCluster, configuration_of, led_cluster


@pytest.mark.parametrize(
    ("logged", "joins", "peers"), [("LFN", False, "LN"), ("LN", False, "LGN"), ("LFN", True, "LGN")]
)
def test_member_keeps_the_peers_of_its_settings_while_its_log_may_be_outdated(logged, joins, peers):
    core = HandCluster(joins=joins).cores["F"]
    core.step("L", AppendEntries(1, 0, 9, 1, 0, [(1, encode_entry(configuration_of(logged)))]))
    assert core.peer_addresses() == {name: (name, 1) for name in peers}


def test_connected_peer_becomes_a_follower_when_it_is_added():
    cluster = led_cluster()
    core = cluster.cores["L"]
    core.on_connected("N")
    assert (core.followers, core.match_index("N"), core.is_responsive("N")) == (["F", "G"], 0, False)
    cluster.propose_members(configuration_of("LFG", "N"))
    assert (core.followers, core.voting_followers()) == (["F", "G", "N"], ["F", "G"])
    assert (core.match_index("N"), core.next_index("N"), core.match_index("F")) == (0, 4, 2)
    assert core.is_responsive("N")
    cluster.clock.at_s += core.config.election_timeout_s
    assert not core.is_responsive("N")


@pytest.mark.parametrize(("is_removed_first", "port"), [(True, 1), (True, 2), (False, 2)])
def test_member_that_returns_or_moves_does_not_inherit_the_progress_of_its_name(is_removed_first, port):
    cluster = led_cluster()
    core = cluster.cores["L"]
    if is_removed_first:
        cluster.propose_members(configuration_of("LF"))
    cluster.propose_members(configuration_of("LF").with_member("G", ("G", port), learner=False))
    assert (core.match_index("G"), core.progress["G"].is_probing) == (0, True)
    assert (core.peer_addresses()["G"], core.is_removal_uncommitted("G")) == (("G", port), False)


def test_leader_gives_a_silent_member_some_seconds_to_learn_of_its_removal():
    cluster = led_cluster()
    core = cluster.cores["L"]
    cluster.propose_members(configuration_of("LF"))
    for peers in (["F", "G"], ["F"]):
        cluster.settle("L", "F")
        assert core.followers == sorted(core.peer_addresses()) == peers


def test_deposed_leader_forgets_a_removed_member_at_once():
    cluster = led_cluster()
    core = cluster.cores["L"]
    cluster.propose_members(configuration_of("LF"))
    core.step("F", StaleTerm(2))
    core.tick()
    assert list(core.peer_addresses()) == ["F"]
