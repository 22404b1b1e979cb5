"""The plan of a run: the steps of its users, and its faults. It is plain data, so that a violation can be shrunk."""

import random
from collections.abc import Iterator
from typing import NamedTuple

from tests.sim.cluster.connections import CREATES, DELETES, DESTROYS, WRITES
from tests.sim.cluster.samples import Sample
from tests.sim.cluster.themes import INDEPENDENT_PARTS, ROTATION, THEMES, Theme

UNDO = "undo"
APPLY = "apply"
"""Users create those objects of their manifests that are missing, and let some of their deletions end."""
WAIT = "wait"
"""Users wait until the work so far is done, unless a fault goes on. Their next steps could hide that it is not."""
CALM = "calm"
"""The faults end that are not meant to last."""
CROWD = "crowd"
"""The neighbour gives components more objects than they have workers."""
IDLE = "idle"
"""Users do nothing until just before the next full minute, at which schedules are due."""
MISLEAD = "mislead"
"""A component's write is refused, and a user takes its reason back. The component tries again with its old caches."""
REUSE = "reuse name"
GIVE_UP = "give up"
ABANDON_CALL, KILL_CALLER = "abandon call", "kill caller"
"""A call of the driver fails for a while. Meanwhile users change their minds, or the caller is killed."""
REPLACE_IN_USE = "replace in use"
"""A user replaces the PersistentVolume or the Node of a volume that is mounted."""
MOVE_POD = "move pod"
"""A user removes a pod whose volume is mounted, and creates it on the other node."""
OUTWAIT = "outwait"
"""Watches stand still for longer than components wait for a cache. The run waits for its end."""
_ACTIONS = (
    *("create", "delete", "delete", "delete slowly", "delete slowly", "create again", "create again", "replace"),
    *("hold", "let go", "add owner", "add owner", "remove owners", "force"),
)
_REUSES = (REUSE, "replace", "create again")
_DELETIONS = ("delete", "delete slowly", "force")
_FAULTS = (
    *("kill", "freeze", "cut", "lose responses", "fail requests", "fail requests", "break connections"),
    *("lag store", "cut store", "compact"),
)
# What happens while a write is held: a step of a user, or a fault of its component.
_INTERFERENCES = (MISLEAD, UNDO, UNDO, "replace", REUSE, "change", "change", "delete", "remove owners")
_INTERRUPTIONS = (*["kill"] * 3, *["lose responses"] * 2, "hide write", "freeze", "fail requests")
_LASTING_FAULTS = ("cut store", "cut store", "lag store", "kill", "freeze", "cut", *["fail over"] * 4)
_LASTING_FAULTS_OF_THEMES = ("fail webhooks", "lose node", "kill member")
_SETUP_S = 2.0
_TRAFFIC_S = 12.0  # of a theme that has only the clients of `api`


class Step(NamedTuple):
    """An action of a user, or a fault. It has its own random numbers, so it does the same if others are left out."""

    action: str
    seed: int
    at_s: float
    sample: int = 0  # its place in the theme
    choice: int = 0  # among the objects of the sample
    moment: str = ""  # The step waits for the next component that is about to do this, and holds its write.
    is_lasting: bool = False  # The cluster has to do its work although this fault goes on, or in this wait.
    is_brief: bool = False  # The fault ends within a few seconds.
    span_s: float = 0.0  # how long the fault lasts; 0: it chooses


class Plan(NamedTuple):
    """All that decides a run."""

    seed: int
    theme: str
    duration_s: float
    steps: tuple[Step, ...]


def draw_plan(seed: int, theme_name: str | None = None) -> Plan:
    """Draw a run. It has only some kinds of actions and faults, as each kind hides the effects of others."""
    rng = random.Random(seed)
    name = theme_name or ROTATION[seed % len(ROTATION)]
    theme = THEMES[name]
    if not theme.samples:
        return Plan(seed, name, _TRAFFIC_S, ())
    actions = [*rng.sample(_ACTIONS, 4), "create"]
    faults = ["skew", "reverse", *rng.sample(_FAULTS, rng.choice((0, 1, 2, 3))), *theme.faults]
    steps = [*_apply_manifests(rng, theme), Step(WAIT, 0, _SETUP_S)]
    if rng.random() < 0.85:
        steps.append(Step(rng.choice(("skew", "reverse", "reverse")), rng.getrandbits(32), 0.45, span_s=2.5))
    if rng.random() < 0.85:
        steps.append(Step("mishaps", rng.getrandbits(32), rng.choice((0.45, _SETUP_S))))
    at_s = _SETUP_S
    upheaval, *lingerings = rng.sample(range(theme.episodes), 3)
    calls_s = 0.0
    if theme.calls and theme.nodes:
        steps += _replace_in_use(rng)
        at_s = calls_s = steps[-1].at_s
    for _ in range(theme.regrets):
        steps += _regret(rng, theme, at_s)
        at_s = steps[-1].at_s
    for number in range(theme.episodes):
        if rng.random() < theme.idleness:
            steps += [Step(IDLE, 0, at_s), Step(APPLY, rng.getrandbits(32), at_s)]
        if number == upheaval:
            steps += [*_change_during_downtime(rng, theme, at_s + 0.1), Step(WAIT, 0, at_s := at_s + 0.8)]
            continue
        if number in lingerings:
            steps += [*_linger(rng, theme, at_s + 0.1), Step(WAIT, 0, at_s := at_s + 0.6)]
            continue
        episode = list(_use(rng, theme, actions, at_s + 0.1))
        steps += _hide_episode(rng, theme, episode)
        steps += [*_disturb(rng, rng.choice((episode[0], episode[0], episode[-1])), faults), *episode]
        at_s = episode[-1].at_s + rng.choice((0.1, 0.3))
        if rng.random() < 0.7:
            steps.append(Step(WAIT, 0, at_s))
    steps += _disturb_calls(rng, theme, calls_s, at_s)
    if rng.random() < 0.6:
        steps += [Step(APPLY, rng.getrandbits(32), at_s + 0.1), Step(OUTWAIT, rng.getrandbits(32), at_s + 0.05)]
        steps += _change_some(rng, theme, at_s + 0.1)
        at_s += 0.4
    if theme.crowd or rng.random() < (0.4 if theme.broken_parts else 0.08):
        steps += _work_beside_broken_parts(rng, theme, at_s)
        return Plan(seed, name, steps[-1].at_s + 0.5, _in_order(steps, at_s))
    if rng.random() < 0.35:
        lasting = [*_LASTING_FAULTS, *(fault for fault in _LASTING_FAULTS_OF_THEMES * 4 if fault in theme.faults)]
        steps.append(Step(rng.choice(lasting), rng.getrandbits(32), at_s * rng.uniform(0.7, 1), is_lasting=True))
    return Plan(seed, name, at_s + 0.5, _in_order(steps, at_s))


def _in_order(steps: list[Step], end_s: float) -> tuple[Step, ...]:
    """Many rules expect less after a restore, so the first half of a run has none."""
    steps = [step for step in steps if step.action != "restore" or step.at_s > end_s / 2]
    return tuple(sorted(steps, key=lambda step: step.at_s))


def _work_beside_broken_parts(rng: random.Random, theme: Theme, at_s: float) -> Iterator[Step]:
    """Yield parts that break when the other faults are over, and the steps of users once that is old news."""
    yield Step(CALM, 0, at_s + 13)
    yield Step(APPLY, rng.getrandbits(32), at_s + 14)
    for late_s in (14.5, 39) if theme.idleness else ():  # Schedules are due before the parts break, and afterwards.
        yield Step(IDLE, 0, at_s + late_s)
    parts = [rng.choice(theme.broken_parts or ["starve"])]
    for part in INDEPENDENT_PARTS if parts[0] in INDEPENDENT_PARTS else ():
        if part in theme.broken_parts and part not in parts and rng.random() < 0.6:
            parts.append(part)
    for part in parts:
        yield Step(part, rng.getrandbits(32), at_s + 16, is_lasting=True)
    if theme.crowd and parts[0] in INDEPENDENT_PARTS:
        yield Step(CROWD, rng.getrandbits(32), at_s + 20)
    at_s += 40
    for number in range(3 if theme.crowd else 1):
        if number:
            yield Step(WAIT, 0, at_s := at_s + 0.5, is_lasting=True)
        yield Step(APPLY, rng.getrandbits(32), at_s)
        for _ in range(4):
            action, place = rng.choice(("delete", "delete", "change")), rng.randrange(len(theme.samples))
            yield Step(action, rng.getrandbits(32), at_s := at_s + 0.3, place, rng.randrange(12))


def _regret(rng: random.Random, theme: Theme, at_s: float) -> Iterator[Step]:
    """Yield changes that cannot take effect, as webhooks fail, and that users take back in time."""
    yield Step("fail webhooks", rng.getrandbits(32), at_s + 0.1, span_s=3)
    for change in _change_some(rng, theme, at_s + 0.2):
        yield change
        yield Step(UNDO, rng.getrandbits(32), change.at_s + 1)
    yield Step(WAIT, 0, at_s + 2)


def _apply_manifests(rng: random.Random, theme: Theme) -> Iterator[Step]:
    """Yield the steps that create most of the theme's objects. Nodes get a change instead."""
    for place, sample in enumerate(theme.samples):
        if theme.samples.index(sample) != place:
            continue
        if sample.fields and not sample.names and rng.random() < 0.5:
            yield Step("change", rng.getrandbits(32), _SETUP_S - 0.1, place, rng.randrange(12))
        for choice in range(len(sample.names)):
            if rng.random() < sample.share:
                yield Step("create", rng.getrandbits(32), 0.5 + 0.2 * place + 0.001 * choice, place, choice)


def _replace_in_use(rng: random.Random) -> Iterator[Step]:
    """Yield the steps that replace a PersistentVolume and a Node while the first pods run."""
    for choice in range(2):
        if rng.random() < 0.8:
            yield Step(REPLACE_IN_USE, rng.getrandbits(32), _SETUP_S + 2 * choice + 0.1, choice=choice)
        yield Step(WAIT, 0, _SETUP_S + 2 * choice + 2)


def _disturb_calls(rng: random.Random, theme: Theme, start_s: float, end_s: float) -> Iterator[Step]:
    """Yield the faults that wait for a call of the driver. Each call gets its turn, however rare it is."""
    span_s = end_s - start_s
    for share in (0.05, 0.35) if theme.calls and theme.nodes else ():
        yield Step(MOVE_POD, rng.getrandbits(32), start_s + span_s * share)
    for choice in range(len(theme.calls)):
        yield Step(ABANDON_CALL, rng.getrandbits(32), start_s + span_s * rng.random() ** 3 / 3, choice=choice)
        if rng.random() < 0.8:  # It comes later, as a caller that is killed may forget an abandoned call.
            yield Step(KILL_CALLER, rng.getrandbits(32), start_s + span_s * rng.uniform(0.1, 0.4), choice=choice)


def _use(rng: random.Random, theme: Theme, actions: list[str], at_s: float) -> Iterator[Step]:
    """Yield an episode: a step of a user, and some that follow before the cluster has come to rest."""
    place, choice = rng.randrange(len(theme.samples)), rng.randrange(12)
    for number in range(rng.choice((1, 1, 2, 2, 3))):
        if rng.random() < 0.55:
            place, choice = rng.randrange(len(theme.samples)), rng.randrange(12)
        sample = theme.samples[place]
        changes = ["change"] * min(3 * len(sample.fields), 12)
        action = rng.choice([*actions, *sample.actions, *sample.actions, *changes])
        # A workload that is replaced too often never gets far in its rollouts.
        if sample.names and not number and rng.random() < (0.1 if len(sample.fields) > 3 else 0.25):
            action = rng.choice((REUSE, REUSE, REUSE, "replace", "delete", "delete"))
        elif rng.random() < 0.17:
            action = UNDO if number and rng.random() < 0.6 else APPLY
        yield Step(action, rng.getrandbits(32), at_s, place, choice)
        at_s += rng.choice((0.002, 0.05, 0.2, 0.6))


def _linger(rng: random.Random, theme: Theme, at_s: float) -> Iterator[Step]:
    """Yield a deletion that a finalizer delays, and changes of other kinds. Components must not overlook the object."""
    weights = [3 if "delete slowly" in sample.actions else 1 for sample in theme.samples]
    [place] = rng.choices(range(len(theme.samples)), weights)
    yield Step("delete slowly", rng.getrandbits(32), at_s, place, rng.randrange(12))
    yield Step(WAIT, 0, at_s + 0.1)
    yield from _change_some(rng, theme, at_s + 0.2, theme.samples[place])


def _change_during_downtime(rng: random.Random, theme: Theme, at_s: float) -> Iterator[Step]:
    """Yield steps on most kinds at once, while components are down. These then find a state without its events."""
    for choice in range(len(set(theme.components)) + theme.nodes):
        if choice == 0 or rng.random() < 0.35:
            yield Step("restart", rng.getrandbits(32), at_s - 0.02, choice=choice, span_s=0.5)
    for place, sample in enumerate(theme.samples):
        if theme.samples.index(sample) == place and rng.random() < 0.6:
            action = rng.choice((REUSE, REUSE, "delete", "delete", "change") if sample.names else ("change", "delete"))
            yield Step(action, rng.getrandbits(32), at_s + 0.01 * place, place, rng.randrange(12))


def _hide_episode(rng: random.Random, theme: Theme, episode: list[Step]) -> Iterator[Step]:
    """Yield the fault that hides an episode: watches or writes stand still, or a component is down or misled."""
    first = episode[0]
    if first.action in _REUSES:
        actions = (*["hide step"] * 7, "lag", "restart")
    elif first.action in _DELETIONS:
        actions = (*[MISLEAD] * 4, "hide step", "lag", "restart", "")
    elif first.action == GIVE_UP:
        actions = ("lose node",) * 12
    else:
        actions = (MISLEAD, MISLEAD, "hide step", "lag", "lag", "", "", "")
    action = rng.choice((*actions, "stall writes", *theme.episode_faults))
    fault = first._replace(action=action, seed=rng.getrandbits(32), at_s=first.at_s - 0.02)
    span_s = episode[-1].at_s - first.at_s + rng.choice((0.7, 1.2, 2) if action in ("lag", "hide step") else (0.3, 0.6))
    if action == MISLEAD:
        yield fault._replace(moment=rng.choice((DESTROYS, DELETES)))
    elif action:
        yield fault._replace(span_s=round(span_s, 2), choice=rng.choice((0, first.choice)))
    if action in theme.episode_faults:  # Work piles up meanwhile.
        yield Step(APPLY, rng.getrandbits(32), first.at_s - 0.01)


def _change_some(rng: random.Random, theme: Theme, at_s: float, spared: Sample | None = None) -> Iterator[Step]:
    places = [place for place, sample in enumerate(theme.samples) if sample.fields and sample is not spared]
    for number, place in enumerate(rng.sample(places, min(3, len(places)))):
        yield Step("change", rng.getrandbits(32), at_s + 0.1 * number, place, rng.randrange(12))


def _disturb(rng: random.Random, step: Step, faults: list[str]) -> Iterator[Step]:
    """Yield the faults that begin around a step of a user, and those that wait for the reaction to it."""
    if rng.random() < 0.25:
        lead_s = rng.choice((0.01, 0.01, 0.01, 0.09, -0.03))
        yield step._replace(action=rng.choice(faults), seed=rng.getrandbits(32), at_s=step.at_s - lead_s)
        if rng.random() < 0.5:  # Work piles up during the fault.
            yield Step(APPLY, rng.getrandbits(32), step.at_s + 0.15)
    if rng.random() < 0.3:
        action = rng.choice(_INTERFERENCES)
        moment = rng.choice((DESTROYS, DELETES) if action == MISLEAD else (DESTROYS, DELETES, CREATES, WRITES))
        yield step._replace(action=action, seed=rng.getrandbits(32), moment=moment)
    if rng.random() < 0.25:
        action, moment = rng.choice(_INTERRUPTIONS), rng.choice((DESTROYS, CREATES, WRITES, WRITES))
        span_s = 0 if action == "freeze" else rng.choice((0.1, 0.5, 1.2, 2))
        yield step._replace(action=action, seed=rng.getrandbits(32), moment=moment, span_s=span_s)
