"""A few seeds of each story. `scripts/sim control` runs more."""

import pytest

from tests.sim.control import rollouts_story
from tests.sim.control.faulty import CALM
from tests.sim.control.story import simulate
from tests.sim.store.virtual_loop import run

pytestmark = pytest.mark.slow

# Seeds that once found a fault stay here, with a word on it.
FOUND = [
    27,  # a deletion given up arrived late, after another pod had been chosen in its place: one too many went
]
SITUATIONS = (
    "requests to a server without a cache",
    "changes of permissions",
    "tokens",
    "late writes",
    "takeovers",
)


@pytest.mark.parametrize("seed", [1, 2, *FOUND])
def test_simulation_with_faults_keeps_every_invariant(seed):
    simulate(seed, chapters=8 if seed in FOUND else 4, stories=["rollouts"])


def test_simulation_without_faults_keeps_every_invariant():
    run(rollouts_story.tell(1, 6, CALM))


@pytest.mark.parametrize("seed", (10, 11))
def test_many_simulations_with_faults_keep_every_invariant(seed):
    reached = simulate(seed, chapters=8)
    assert all(reached[situation] for situation in SITUATIONS), reached


def test_the_same_seed_gives_the_same_run():
    assert simulate(3, chapters=2) == simulate(3, chapters=2)
