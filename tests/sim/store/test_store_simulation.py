"""Whole members in worlds that fail by seed; `scripts/sim store` runs more of them."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.store.errors import RESPONSE_FORGOTTEN, SESSION_NOT_FOUND
from tests.sim.store.plan import Actor
from tests.sim.store.report import describe, shrink
from tests.sim.store.story import plan_of, simulate

_LONG_SEEDS = [pytest.param(seed, marks=pytest.mark.long) for seed in range(7, 41) if seed % 3]


@pytest.mark.parametrize("seed", [1, 2, 4, 5, *_LONG_SEEDS])
def test_run_violates_no_rule(seed):
    world = simulate(plan := plan_of(seed))
    assert not world.scheduler.violation, describe(plan, world)


@pytest.mark.long
@pytest.mark.parametrize("members", [3, 5])
def test_members_are_replaced_without_their_names_while_leaders_die(members):
    world = simulate(plan := plan_of(1, members=members, theme="replacements"))
    assert not world.scheduler.violation, describe(plan, world)
    assert {"three members that are replaced", "a leader that dies during a change"} <= set(world.scheduler.reached)


@pytest.mark.long
def test_cluster_that_is_forced_at_a_random_moment_keeps_the_survivors_log():
    reached = set()
    for seed in range(1, 7):
        world = simulate(plan := plan_of(seed, theme="disasters"))
        assert not world.scheduler.violation, describe(plan, world)
        reached.update(world.scheduler.reached)
    assert reached >= {
        "a survivor that does not know of a commit",
        "a crash while a cluster is forced",
        "an exit with StoreReplaced",
    }


@pytest.mark.long
def test_retries_of_the_python_client_meet_rare_situations_and_violate_no_rule():
    reached = set()
    for seed in range(3, 46, 3):
        world = simulate(plan := plan_of(seed))
        assert not world.scheduler.violation, describe(plan, world)
        reached.update(world.scheduler.reached)
    assert reached >= {
        "an alarm before a retry",
        "a restart before a retry",
        "a change of users before a retry",
        "a session that expires",
        "a restore under the Python client",
        "a write of the Python client without an id",
        f"a retry of the Python client that gets {RESPONSE_FORGOTTEN.text!r}",
        f"a retry of the Python client that gets {SESSION_NOT_FOUND.text!r}",
    }


@pytest.mark.long
def test_seed_gives_the_same_run_in_every_process_and_after_any_other_seed():
    code = (
        "import sys; from tests.sim.store.story import plan_of, simulate\n"
        "for seed in sys.argv[1]: print(simulate(plan_of(int(seed))).fingerprint)"
    )
    forwards, backwards = (
        subprocess.check_output(
            [sys.executable, "-c", code, seeds],
            cwd=Path(__file__).parents[3],
            env={**os.environ, "PYTHONHASHSEED": seeds},
        ).split()
        for seeds in ("123456789", "987654321")
    )
    assert forwards == backwards[::-1]
    assert len(set(forwards)) == 9


def test_violation_is_shrunk_to_the_actors_that_it_needs():
    plan = plan_of(1, members=3, duration_s=4)
    plan.settings.service["operations_max"] = 0  # The store then refuses valid transactions.
    plan = plan._replace(actors=(Actor("watch", 1), Actor("write", 2), Actor("kill", 3, 0.1), Actor("pause", 4, 0.2)))
    plan, world = shrink(plan, simulate(plan))
    assert [actor.kind for actor in plan.actors] == ["write"]
    assert "too many operations" in describe(plan, world)
