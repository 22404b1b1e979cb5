"""Shrinks the plan of a violation, and tells the run as a short sequence."""

import re

from tests.sim.store.clients import CLIENTS
from tests.sim.store.plan import Plan
from tests.sim.store.story import simulate
from tests.sim.store.world import World

_RUNS_MAX = 80
_LINES_MAX = 40


def shrink(plan: Plan, world: World) -> tuple[Plan, World]:
    """Leave out clients and faults, many at first and then single ones, as long as the same rule is violated."""
    rule, runs, size = world.scheduler.violation.rule, 0, len(plan.actors)
    while size:
        size, count = (size + 1) // 2, len(plan.actors)
        for end in range(count, 0, -size):
            if (runs := runs + 1) > _RUNS_MAX:
                return plan, world
            smaller = plan._replace(actors=plan.actors[: max(0, end - size)] + plan.actors[end:])
            other = simulate(smaller)
            if other.scheduler.violation and other.scheduler.violation.rule == rule:
                plan, world = smaller, other
        if size == 1 and len(plan.actors) == count:
            break
    return plan, world


def describe(plan: Plan, world: World) -> str:
    violation, story = world.scheduler.violation, world.scheduler.story
    kinds = ", ".join(actor.kind for actor in plan.actors if actor.kind in CLIENTS)
    lines = [f"{at_s:8.3f} s  {sentence}" for at_s, sentence in (*story, (violation.at_s, violation.details))]
    if len(lines) > _LINES_MAX:
        lines[_LINES_MAX // 2 : -_LINES_MAX // 2] = ["           …"]
    text = "\n".join(
        [
            f"of «{violation.rule}»",
            f"  theme: {plan.theme}; members: {plan.settings.members}; clients: {kinds or 'none'}",
            *lines,
        ]
    )
    return re.sub(r"\.{9,}", "…", text)  # the filling of large values
