"""In generated histories, a pod reads what was last written to its claim, and no outdated pod writes beside it."""

import asyncio
import os
import shutil
from collections.abc import Callable, Iterable

import pytest

from tests.helpers.thorough import IS_THOROUGH
from tests.node.kubelet.volumes.machine_files import locked_directory
from tests.sim.volumes.histories import History

QUICK_SEEDS = 12
RARE_SEEDS = (
    198,  # A volume of 0.7.0 gets an affinity, and is then first mounted by an older pod on another node.
)
SEEDS = 2000 if IS_THOROUGH else 120


@pytest.fixture
def run_seeds(tmp_path, monkeypatch) -> Callable[[Iterable[int]], None]:
    locked = locked_directory(tmp_path, monkeypatch)
    monkeypatch.setattr(os, "fsync", lambda descriptor: None)  # No history has a power cut.

    async def run(seeds: Iterable[int]) -> None:
        for seed in seeds:
            directory = tmp_path / "cluster"
            directory.mkdir()
            history = History(seed, directory, locked)
            try:
                await history.run()
            except AssertionError as error:
                error.add_note("\n".join([f"seed {seed}", *history.log]).replace(str(tmp_path), ""))
                raise
            shutil.rmtree(directory)

    return lambda seeds: asyncio.run(run(seeds))


def test_claims_keep_their_data_in_a_few_histories(run_seeds):
    run_seeds([*range(QUICK_SEEDS), *RARE_SEEDS])


@pytest.mark.long
@pytest.mark.parametrize("first", range(QUICK_SEEDS, SEEDS, 200))
def test_claims_keep_their_data_in_many_histories(run_seeds, first):
    run_seeds(range(first, min(first + 200, SEEDS)))
