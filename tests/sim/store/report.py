"""Shrinks the plan of a violation, and tells the run as a short sequence."""

import re

from tests.sim.shrinking import leave_out, timeline
from tests.sim.store.clients import CLIENTS
from tests.sim.store.plan import Actor, Plan
from tests.sim.store.story import simulate
from tests.sim.store.world import World


def shrink(plan: Plan, world: World) -> tuple[Plan, World]:
    """Leave out clients and faults as long as the same rule is violated."""

    def violates(actors: tuple[Actor, ...]) -> World | None:
        other = simulate(plan._replace(actors=actors))
        violation = other.scheduler.violation
        return other if violation and violation.rule == world.scheduler.violation.rule else None

    actors, smallest = leave_out(plan.actors, world, violates)
    return plan._replace(actors=actors), smallest


def describe(plan: Plan, world: World) -> str:
    violation, story = world.scheduler.violation, world.scheduler.story
    kinds = ", ".join(actor.kind for actor in plan.actors if actor.kind in CLIENTS)
    lines = timeline([*story, (violation.at_s, violation.details)])
    text = "\n".join(
        [
            f"of «{violation.rule}»",
            f"  theme: {plan.theme}; members: {plan.settings.members}; clients: {kinds or 'none'}",
            *lines,
        ]
    )
    return re.sub(r"\.{9,}", "…", text)  # the filling of large values
