"""A short run of scripts/chaos with every fault; long ones are run by hand."""

import asyncio

import pytest

from tests.chaos.store import run


@pytest.mark.long
def test_store_keeps_its_guarantees_under_kills_pauses_and_partitions(tmp_path):
    # This seed begins with the leader's death, and then has one of each other kind.
    outcome = asyncio.run(run(tmp_path, tmp_path / "history.jsonl", seconds=12, seed=92, episode_s=4))
    assert outcome.report.has_passed, outcome.report.violations
    assert outcome.report.acked and outcome.faults.kills
    fields = {"acked", "lost", "violations", "linearizable", "kills", "failover_s", "seed", "cas_counter"}
    assert set(outcome.as_json()) == fields


@pytest.mark.long
def test_client_keeps_its_guarantees_and_counts_exactly_while_leaders_are_killed(tmp_path):
    history = tmp_path / "history.jsonl"
    outcome = asyncio.run(run(tmp_path, history, seconds=4, seed=92, kinds=("kill",), through_client=True))
    assert outcome.report.has_passed, outcome.report.violations
    assert outcome.report.events and outcome.faults.kills and outcome.counter.acked
