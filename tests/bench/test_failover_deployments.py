"""The benchmark of Deployments during faults: its plan, its verdict, and a short run on a real cluster."""

import asyncio
import math
import tempfile
from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest

from tests.bench.failover_clusters import FAULTS, TARGETS, Trial, ours
from tests.bench.failover_deployments import (
    Outcome,
    Residents,
    find_harm,
    parse_arguments,
    plan_trials,
    run_trial,
    table,
    time_until_ready,
)

BEFORE = Residents({"a"}, {"n": ("True", "1")}, {"scheduler": ("x", "1")})


def test_each_instance_gets_each_fault_as_often_as_asked_and_the_clusters_get_equal_shares():
    shares = plan_trials(parse_arguments(["--tries=3"]), 10, is_upstream=False)
    counts = Counter((trial.target, trial.fault) for share in shares for trial in share)
    assert counts == {(target, fault): 3 for target in TARGETS for fault in FAULTS}
    assert {len(share) for share in shares} == {15}


@pytest.mark.parametrize(
    ("changes", "hit", "harm"),
    [
        ({"pod_uids": {"a", "b", "c"}}, "store", []),
        ({"pod_uids": {"b", "c"}}, "store", ["a pod was replaced"]),
        ({"pod_uids": {"a", "b", "c", "d"}}, "store", ["a pod was replaced"]),
        ({"node_readiness": {"n": ("True", "2")}}, "store", ["a node was NotReady"]),
        ({"terms": {"scheduler": ("x", "2")}}, "store", ["the leader of scheduler lost its Lease"]),
        ({"terms": {"scheduler": ("y", "2")}}, "scheduler", []),
    ],
)
def test_harm_is_what_a_fault_changed_beyond_its_target(changes, hit, harm):
    assert find_harm(BEFORE, replace(BEFORE, **changes), hit) == harm


def test_table_shows_the_longest_try_beside_upstream():
    quick = Outcome(Trial("apiserver-0", "cut", "", 60, 0), False, 1.0, 0.5, 3.0, [])
    *_, row = table([quick, replace(quick, first_s=3.5)], [replace(quick, late_s=math.inf)])
    assert row == "| apiserver-0 | cut | 0 of 2 | 3.50 s | 0.50 s | too slow | 1.00 s | never |  |"


@pytest.mark.long
def test_deployments_become_ready_without_harm_during_faults_of_the_store_and_of_each_api_server():
    faults = [("apiserver-0", "cut"), ("apiserver-1", "cut-one-way"), ("apiserver-0", "frozen"), ("leader", "killed")]

    async def main(directory: Path) -> None:
        async with ours(directory) as cluster:
            await time_until_ready(cluster, "resident", math.inf)
            for target, fault in faults:
                outcome = await run_trial(cluster, Trial(target, fault, "incoming", 2, 0), give_up_s=60)
                assert math.isfinite(outcome.first_s + outcome.late_s) and not outcome.harm, outcome

    with tempfile.TemporaryDirectory(prefix="m8s-") as directory:  # a short path: unix sockets live below it
        asyncio.run(main(Path(directory)))
