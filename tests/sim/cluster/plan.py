"""The plan of a run: the steps of its users, and its faults. It is plain data, so that a violation can be shrunk."""

import random
from collections.abc import Iterator
from typing import NamedTuple

from tests.sim.cluster.connections import CREATES, DESTROYS, WRITES
from tests.sim.cluster.themes import THEMES, Theme

UNDO = "undo"
WAIT = "wait"
"""Users wait until the work so far is done, unless there is a fault. Their next steps could hide that it is not."""
_ACTIONS = (
    *("create", "create", "change", "change", "change", "delete", "delete", "delete slowly", "create again"),
    *("create again", "replace", "hold", "let go", "add owner", "add owner", "remove owners", "force"),
)
_FAULTS = (
    *("lag", "kill", "kill", "freeze", "cut", "lose responses", "break connections"),
    *("lag store", "cut store", "compact"),
)
# What happens while a write is held: a fault of its component, or a step of a user.
_INTERRUPTIONS = ("kill", "freeze", "lose responses", UNDO, UNDO, UNDO, "replace", "change")
_LASTING_FAULTS = ("cut store", "cut store", "lag store", "kill", "freeze", "cut")
_LASTING_FAULTS_OF_THEMES = ("fail webhooks", "lose node", "kill member")
_REUSES = ("create again", "replace")  # of a name
_SETUP_S = 3.0


class Step(NamedTuple):
    """An action of a user, or a fault. It has its own random numbers, so it does the same if others are left out."""

    action: str
    seed: int
    at_s: float
    sample: int = 0  # its place in the theme
    choice: int = 0  # among the objects of the sample
    moment: str = ""  # The step waits for the next component that is about to do this, and holds its write.
    is_lasting: bool = False  # The cluster has to do its work although this fault goes on.


class Plan(NamedTuple):
    """All that decides a run."""

    seed: int
    theme: str
    duration_s: float
    steps: tuple[Step, ...]


def draw_plan(seed: int, theme_name: str | None = None) -> Plan:
    """Draw a run. It has only some kinds of actions and faults, as each kind hides the effects of others."""
    rng = random.Random(seed)
    name = theme_name or list(THEMES)[seed % len(THEMES)]
    theme, duration_s = THEMES[name], rng.choice((12, 14, 20))
    faults = ["lag", "lag", *rng.sample(_FAULTS, 3), *theme.faults]
    steps = [*_apply_manifests(rng, theme, 0.5, share=0.95), *_apply_manifests(rng, theme, duration_s - 2.5, share=0.5)]
    for step in _use(rng, theme, duration_s):
        steps += [*_disturb(rng, step, faults), step]
        if rng.random() < 0.25:
            steps.append(Step(WAIT, 0, step.at_s + 0.02))
    if rng.random() < 0.4:
        lasting = [*_LASTING_FAULTS, *(fault for fault in _LASTING_FAULTS_OF_THEMES * 4 if fault in theme.faults)]
        steps.append(Step(rng.choice(lasting), rng.getrandbits(32), rng.uniform(2, duration_s), is_lasting=True))
    return Plan(seed, name, duration_s, tuple(sorted(steps, key=lambda step: step.at_s)))


def _apply_manifests(rng: random.Random, theme: Theme, at_s: float, *, share: float) -> Iterator[Step]:
    """Yield the steps that create a share of the theme's objects, unless they exist. Nodes get a change instead."""
    for place, sample in enumerate(theme.samples):
        if sample.fields and not sample.names and rng.random() < 0.5:
            yield Step("change", rng.getrandbits(32), at_s + 2, place, rng.randrange(12))
        for choice in range(len(sample.names) if theme.samples.index(sample) == place else 0):
            if rng.random() < share:
                yield Step("create", rng.getrandbits(32), at_s + 0.3 * place + 0.01 * choice, place, choice)


def _use(rng: random.Random, theme: Theme, duration_s: float) -> Iterator[Step]:
    """Yield the steps of users. They come in bursts, and often stay with one object."""
    actions = [*rng.sample(_ACTIONS, 9), "create", "change", rng.choice(_REUSES), UNDO]
    pauses_s = (0.05, 0.5, 1.2) if theme.nodes else (0.05, 0.2, 0.6)  # Steps that start no pods are cheap.
    at_s, place, choice = _SETUP_S, 0, 0
    while (at_s := at_s + rng.expovariate(1 / rng.choice(pauses_s))) < duration_s:
        if rng.random() < 0.65:
            place, choice = rng.randrange(len(theme.samples)), rng.randrange(12)
        sample = theme.samples[place]
        action = rng.choice([*actions, *sample.actions, *sample.actions, *["change"] * len(sample.fields)])
        yield Step(action, rng.getrandbits(32), at_s, place, choice)


def _disturb(rng: random.Random, step: Step, faults: list[str]) -> Iterator[Step]:
    """Yield the faults that begin just before a step of a user, and those that wait for the reaction to it."""
    if rng.random() < (0.6 if step.action in _REUSES else 0.12):
        lead_s = rng.choice((0.001, 0.001, 0.5, -0.05))
        yield step._replace(action=rng.choice(faults), seed=rng.getrandbits(32), at_s=step.at_s - lead_s)
    if rng.random() < 0.15:
        moment = rng.choice((DESTROYS, DESTROYS, DESTROYS, CREATES, WRITES))
        yield step._replace(action=rng.choice(_INTERRUPTIONS), seed=rng.getrandbits(32), moment=moment)
