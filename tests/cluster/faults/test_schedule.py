"""Schedules of faults: repeatable, one at a time, within the cluster."""

from itertools import islice, pairwise

import pytest

from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.record import ExternalStore
from minik8s.cluster.faults.schedule import ScheduledFault, generate_schedule


def plan(seed: int, *, all_kinds: bool = False, **options: object) -> list[ScheduledFault]:
    size = {"stores": 3, "apiservers": 2, "nodes": 2} | options
    return list(
        islice(generate_schedule(Cluster(name="a", network=2, ports={}, **size), seed, all_kinds=all_kinds), 200)
    )


def test_the_same_seed_makes_the_same_faults() -> None:
    assert plan(7) == plan(7) != plan(8)


def test_a_fault_ends_before_the_next_begins() -> None:
    assert all(one.at_s + one.lasts_s + 1 < other.at_s for one, other in pairwise(plan(1)))


def test_random_schedule_partitions_only_the_store_leader_and_api_servers() -> None:
    cut = {step.target for step in plan(1, has_fault_injection=True) if step.verb == "cut"}
    assert cut == {"leader", "apiserver-0", "apiserver-1"}
    assert not [step for step in plan(1) if step.verb == "cut"]


@pytest.mark.parametrize("options", [{"stores": 1}, {"store": ExternalStore(endpoints=["http://a:1"])}])
def test_leader_is_not_targeted_without_a_possible_successor(options: dict) -> None:
    assert "leader" not in {step.target for step in plan(1, **options)}


def test_schedule_slows_no_disk_of_an_external_store() -> None:
    steps = plan(1, all_kinds=True, store=ExternalStore(endpoints=["http://a:1"]))
    assert {step.verb for step in steps} == {"kill", "pause", "restart", "cut", "delay"}


def test_released_seeds_keep_their_schedules() -> None:
    assert [str(step).split(" s  ")[1] for step in plan(7, has_fault_injection=True)[:3]] == [
        "kill leader for 2.8 s",
        "pause leader for 0.7 s",
        "kill leader for 0.7 s",
    ]


def test_schedule_with_all_kinds_has_every_kind_direction_and_target() -> None:
    steps = plan(1, has_fault_injection=True, all_kinds=True)
    assert {step.verb for step in steps} == {"kill", "pause", "restart", "cut", "delay", "slow-disk"}
    cuts = [step for step in steps if step.verb == "cut"]
    assert {step.direction for step in cuts} == {"both", "outgoing", "incoming"}
    assert {("follower", "leader"), ("leader", "all"), ("node-0", "")} <= {(step.target, step.peers) for step in cuts}
    assert all(step.delay_s for step in steps if step.verb in ("delay", "slow-disk"))


def test_single_simulated_nodes_are_only_cut_off() -> None:
    steps = plan(1, has_fault_injection=True, all_kinds=True, engine="fake")
    assert {step.verb for step in steps if step.target.startswith("node-")} == {"cut"}
