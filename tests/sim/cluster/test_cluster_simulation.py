"""A seed of each theme; `scripts/sim cluster` runs more of them."""

import contextlib
import shutil

import pytest

from tests.mutants.catalog import SOURCE
from tests.sim.cluster.orders import Order
from tests.sim.cluster.simulator import Simulator, describe

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def simulator():
    with contextlib.closing(Simulator()) as simulator:
        yield simulator


@pytest.mark.parametrize("seed", range(1, 11))
def test_run_violates_no_rule(simulator, seed):
    outcome = simulator.run(Order(seed))
    assert not outcome.violation, describe(outcome)
    assert any(situation.startswith("the fault") for situation in outcome.reached)


def test_seed_gives_the_same_run_in_every_process_and_after_any_other_seed(simulator, monkeypatch):
    seeds = (3, 4, 9)
    forwards = [simulator.run(Order(seed)).fingerprint for seed in seeds]
    monkeypatch.setenv("PYTHONHASHSEED", "7")
    with contextlib.closing(Simulator()) as other:
        backwards = [other.run(Order(seed)).fingerprint for seed in reversed(seeds)]
    assert forwards == backwards[::-1]
    assert len(set(forwards)) == len(seeds)


def test_violation_is_shrunk_to_the_steps_that_it_needs(tmp_path, monkeypatch):
    copy = shutil.copytree(SOURCE, tmp_path / "minik8s")
    with (copy / "control/apiserver/extensions/crd_name_status.py").open("a") as file:
        file.write(
            "_names_of_others = lambda *arguments: []\n"
        )  # Each definition then gets the names that it asks for.
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    with contextlib.closing(Simulator()) as simulator:
        order = Order(1, "definitions")
        outcome = simulator.run(order)
        report = describe(simulator.shrink(order, outcome))
    assert report.startswith("of «a name or an address is given out once»")
    assert report.count("a user") == 2 < outcome.steps, report
