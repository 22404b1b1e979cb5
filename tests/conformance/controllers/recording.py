"""What the controllers and the scheduler of Kubernetes 1.37.3 did in the stories, as far as several runs agree.

The file has the facts that changed in each step. `record` writes it.
"""

import json
import lzma
from collections.abc import Iterator, Sequence
from functools import cache
from pathlib import Path

from minik8s.api.documents import Document
from tests.conformance.controllers import stories
from tests.conformance.controllers.observation import PODS, Facts, facts_of

FILE = Path(__file__).with_name("upstream.json.xz")
ABSENT = "(absent)"
VARIES = "(varies)"


def compared_facts(seed: int, snapshots: Sequence[Document]) -> dict[int, Facts]:
    """Returns the facts by step. With a quota, a state is only certain once a nudge has ended the back-off."""
    steps = stories.story(seed)
    numbers = [number for number, step in enumerate(steps) if step == ["nudge"]] or range(len(steps))
    return {number: facts_of(snapshots[number], with_events=number == numbers[-1]) for number in numbers}


def agreed_changes(seed: int, runs: Sequence[Sequence[Document]]) -> list[Facts] | None:
    """Returns the recording of a story; None if its runs had different pods."""
    changes = []
    previous: Facts = {}
    for states in zip(*(compared_facts(seed, run).values() for run in runs), strict=True):
        agreed = {}
        for name in sorted(set(previous).union(*states)):
            values = {facts.get(name, ABSENT) for facts in states}
            agreed[name] = values.pop() if len(values) == 1 else VARIES
        if agreed[PODS] == VARIES:
            return None
        changes.append({name: value for name, value in agreed.items() if value != previous.get(name, ABSENT)})
        previous = agreed
    return changes


def save(runs_by_seed: dict[int, list[list[Document]]]) -> None:
    """Writes the stories in which all runs had the same pods."""
    recorded = {seed: agreed_changes(seed, runs) for seed, runs in runs_by_seed.items()}
    agreed = {seed: changes for seed, changes in recorded.items() if changes}
    FILE.write_bytes(lzma.compress(json.dumps(agreed).encode()))


@cache
def load() -> dict[int, list[Facts]]:
    """Returns the changes of each recorded story, by seed."""
    return {int(seed): changes for seed, changes in json.loads(lzma.decompress(FILE.read_bytes())).items()}


def differences(seed: int, snapshots: Sequence[Document]) -> Iterator[str]:
    """Yields lines `SEED@STEP OBJECT FIELD: OURS / UPSTREAM'S`, up to the first step whose pods differ."""
    upstream: Facts = {}
    for (number, ours), changes in zip(compared_facts(seed, snapshots).items(), load()[seed], strict=True):
        upstream = {name: value for name, value in (upstream | changes).items() if value != ABSENT}
        if ours[PODS] != upstream[PODS]:
            yield f"{seed}@{number} {PODS}: {ours[PODS]} / {upstream[PODS]}"
            return
        # An object that one side lacks shows in the names of its kind.
        common = set(map(_object_of, ours)) & set(map(_object_of, upstream))
        for name in sorted(ours.keys() | upstream.keys()):
            actual = ours.get(name, ABSENT)
            expected = upstream.get(name, ABSENT)
            if expected not in (actual, VARIES) and _object_of(name) in common:
                yield f"{seed}@{number} {name}: {actual} / {expected}"


def _object_of(fact: str) -> str:
    return fact.partition(" ")[0]
