"""A short run of scripts/chaos with every fault; long ones are run by hand."""

import asyncio

import pytest

from tests.chaos.store import run


@pytest.mark.slow
def test_store_keeps_its_guarantees_under_kills_pauses_and_partitions(tmp_path):
    # This seed begins with the leader's death, and then has one of each other kind.
    outcome = asyncio.run(run(tmp_path, tmp_path / "history.jsonl", seconds=12, seed=92, episode_s=4))
    assert outcome.report.has_passed, outcome.report.violations
    assert outcome.report.acked and outcome.faults.kills
    assert set(outcome.as_json()) == {"acked", "lost", "violations", "linearizable", "kills", "failover_s", "seed"}
