"""Runs generated programs, and returns the history of one of them with the truth about it."""

import json
import random
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

from tests.tools.verify.generated.programs import HABITS, KEYS, PREFIX, PREFIX_END, Program, Style
from tests.tools.verify.generated.world import Deed, Steps, World

_WATCH_HABITS = ["skips an event", "repeats an event", "garbles an event"]


class TrueMistake(NamedTuple):
    kind: str
    sources: list[str]
    """Its call, and the calls that nothing in the history tells from that one, because they make the same change."""
    has_changed_store: bool
    has_trace: bool
    """False if the same history can come from a correct program."""


@dataclass
class GeneratedRun:
    style: Style
    has_others: bool
    mistakes: list[TrueMistake]
    records: list[dict]

    def lines(self, *, only_writer: bool) -> list[bytes]:
        records = [self.records[0] | {"only_writer": only_writer}, *self.records[1:]]
        return [json.dumps(record).encode() + b"\n" for record in records]


def generate(seed: int) -> GeneratedRun:
    rng = random.Random(seed)
    world = World(rng, fault_rate=rng.choice([0, 0.1, 0.3]), latency_s=rng.choice([0.002, 0.002, 0.2]))
    values = rng.choice(["unique", "repeated", "counters"])
    layer = rng.choice(["program", "program", "program", "stub", "client"])
    habit = rng.choice(HABITS + HABITS[:3] + _WATCH_HABITS) if layer == "program" and rng.random() < 0.8 else ""
    style = Style(values, layer, layer != "program" or rng.random() < 0.5, habit)
    for key in rng.sample(KEYS, 3):
        world.apply({"type": "put", "key": key, "value": "0"})
    start = world.revision

    program = Program(world, "w1", style)
    for _ in range(rng.randint(1, 4)):
        world.start(program.thread(rng.randint(3, 12)))
    others = [Program(world, name, Style(values, "program", True)) for name in ("w2", "w3")[: rng.choice([0, 0, 1, 2])]]
    for other in others:
        world.start(other.thread(rng.randint(1, 12)), rng.choice([0, rng.random()]))
    sightings: list[dict] = []
    world.start(_sight(world, sightings, rng.choice([0, 30])))
    world.start(_expire_leases(world))
    world.run()

    events = [event for revision in range(start + 1, world.revision + 1) for event in world.changes[revision]]
    watch, watch_mistakes = _watch(rng, habit, events, start, world.now_s)
    span = {"key": PREFIX, "end": PREFIX_END}
    records = [
        {"type": "run", "format": 3, "revision": start, "prefixes": [PREFIX], "has_account": True},
        {"type": "snapshot", **span, "revision": start, "kvs": world.read(PREFIX, PREFIX_END, start)},
        *(deed.line for deed in program.deeds),
        *sightings,
        *watch,
        {"type": "end", "at_s": world.now_s + 1, "revision": world.revision},
        {"type": "changes", "at_s": world.now_s + 1, "revision": world.revision, "events": events},
        {"type": "followed", **span, "first": start, "last": world.revision},
    ]
    foreign = [event for other in others for deed in other.deeds for event in _events_of(world, deed)]
    mistakes = [*_Truth(world, program.deeds, sightings).mistakes(), *watch_mistakes]
    return GeneratedRun(style, bool(foreign), mistakes, records)


def _sight(world: World, sightings: list[dict], count: int) -> Steps:
    for _ in range(count):
        yield 0.1
        sightings.append({"type": "changes", "at_s": world.now_s, "revision": world.revision})


def _expire_leases(world: World) -> Steps:
    for _ in range(2):
        yield world.rng.choice([0.01, 0.1, 1.0])
        world.expire_lease()


def _watch(rng: random.Random, habit: str, events: list, start: int, at_s: float) -> tuple[list, list[TrueMistake]]:
    delivered = list(events)
    puts = [position for position, event in enumerate(events) if event[0] == "put" and event[1][3] < events[-1][1][3]]
    mistakes = []
    if habit in _WATCH_HABITS and puts:
        position = rng.choice(puts)
        key, _, *numbers = events[position][1]
        replacements = [[], [events[position]] * 2, [["put", [key, "garbled", *numbers]]]]
        delivered[position : position + 1] = replacements[_WATCH_HABITS.index(habit)]
        mistakes = [TrueMistake(habit, ["the watch"], has_changed_store=False, has_trace=True)]
    begin = {"type": "watch", "id": 1, "at_s": 1000.0, "key": PREFIX, "end": PREFIX_END, "start_revision": start + 1}
    return [begin | {"source": "the watch"}, {"type": "events", "id": 1, "at_s": at_s, "events": delivered}], mistakes


class _Truth:
    """Tells the mistakes from what the attempts of each call have really done."""

    def __init__(self, world: World, deeds: list[Deed], sightings: list[dict]) -> None:
        self._world = world
        self._deeds = deeds
        self._known = [(sighting["at_s"], sighting["revision"]) for sighting in sightings]
        self._known += [(deed.line["end_s"], deed.line.get("answer", {}).get("revision", 0)) for deed in deeds]

    def mistakes(self) -> Iterator[TrueMistake]:
        for deed in self._deeds:
            if mistake := self._mistake_of_changes(deed) or self._mistake_of_answer(deed):
                yield mistake

    def _mistake_of_changes(self, deed: Deed) -> TrueMistake | None:
        line = deed.line
        request = line["request"]
        events = _events_of(self._world, deed)
        if any(kind == "delete" and not _can_make(deed, [kind, kv]) for kind, kv in events):
            return self._extra_change("deleted too much", deed)
        if deed.revisions and line["outcome"] == "failed":
            return self._extra_change("failed but applied", deed)
        if len(deed.revisions) > 1:
            return self._extra_change("applied twice", deed)
        if deed.is_applied_late and line["outcome"] == "ok":  # Only a later call's write can show that.
            return self._extra_change("applied after its answer", deed)._replace(has_trace=False)
        if deed.revisions and request["type"] == "txn" and not self._has_held(deed):
            return self._extra_change("applied against its condition", deed)
        if deed.revisions and line["outcome"] == "ok" and not self._is_told(deed):
            return self._extra_change("applied without saying so", deed)
        return None

    def _mistake_of_answer(self, deed: Deed) -> TrueMistake | None:
        request = deed.line["request"]
        if deed.lie == "cached":
            return self._stale_read(deed)
        if deed.lie == "swallowed":
            values = [kv[1] for events in self._world.changes.values() for _, kv in events if kv[0] == request["key"]]
            return TrueMistake("swallowed", [deed.source], False, has_trace=request["value"] not in values)
        if deed.lie:
            return TrueMistake(deed.lie, [deed.source], has_changed_store=False, has_trace=True)
        return None

    def _stale_read(self, deed: Deed) -> TrueMistake:
        """The history shows it if the answer is false from a revision on that was known before the call."""
        known = max([1, *(revision for at_s, revision in self._known if at_s < deed.line["begin_s"])])
        told = deed.line["answer"]["results"][0]["kvs"]
        later = (self._world.read(deed.line["request"]["key"], "", at) for at in range(known, self._world.revision + 1))
        return TrueMistake("cached", [deed.source], has_changed_store=False, has_trace=told not in later)

    def _has_held(self, deed: Deed) -> bool:
        """Whether an increment was applied to the version that it has read."""
        put = _events_of(self._world, deed)[0][1]
        if not put[1].isdigit():
            return True
        before = self._world.read(put[0], "", deed.revisions[0] - 1)
        return int(put[1]) == int(before[0][1] if before else 0) + 1 and any(
            request["compare"][0]["value"] == (before[0][3] if before else 0) for request in _rounds(deed)
        )

    def _is_told(self, deed: Deed) -> bool:
        """Whether the answer is that of the attempt which has made the change. A retried deletion may find no key."""
        return deed.answered_revision == deed.revisions[0] or deed.line["request"]["type"] == "put"

    def _extra_change(self, kind: str, deed: Deed) -> TrueMistake:
        world = self._world
        events = _events_of(world, deed)
        alike = [other for other in self._deeds if any(_can_make(other, event) for event in events)]
        # A call that has changed nothing, or whose change can be the end of a lease, can be taken for the author.
        can_stand_in = [
            other for other in alike if other.line["outcome"] != "failed" and not self._has_own_change(other)
        ]
        is_hidden = bool(can_stand_in) or any(map(self._looks_like_end_of_lease, deed.revisions))
        if kind == "applied without saying so":
            is_hidden = is_hidden or not self._contradicts(deed)
        return TrueMistake(kind, [other.source for other in [deed, *alike]], True, has_trace=not is_hidden)

    def _contradicts(self, deed: Deed) -> bool:
        """Whether the answer reports other conditions than those of the change, and reads none of its keys."""
        answer = deed.line["answer"]
        changed_keys = {kv[0] for _, kv in _events_of(self._world, deed)}
        is_shown = not changed_keys.isdisjoint(_keys_read(deed.line["request"], answer))
        return deed.outcomes[0] != answer.get("succeeded") and not is_shown

    def _has_own_change(self, deed: Deed) -> bool:
        return any(not self._looks_like_end_of_lease(revision) for revision in deed.revisions)

    def _looks_like_end_of_lease(self, revision: int) -> bool:
        changes = self._world.changes[revision]
        return all(kind == "delete" and self._world.read(kv[0], "", revision - 1)[0][5] for kind, kv in changes)


def _events_of(world: World, deed: Deed) -> list:
    return [event for revision in deed.revisions for event in world.changes[revision]]


def _keys_read(request: dict, result: dict) -> Iterator[str]:
    if request["type"] == "range":
        yield request["key"]
    elif request["type"] == "txn" and result.get("results"):
        branch = request["success" if result["succeeded"] else "failure"]
        for operation, inner_result in zip(branch, result["results"], strict=True):
            yield from _keys_read(operation, inner_result)


def _rounds(deed: Deed) -> list[dict]:
    return [deed.line["request"], *deed.line.get("earlier", ())]


def _can_make(deed: Deed, event: list) -> bool:
    return any(_request_can_make(request, event) for request in _rounds(deed))


def _request_can_make(request: dict, event: list) -> bool:
    kind, (key, value, *_) = event
    if request["type"] == "txn":
        return any(_request_can_make(inner, event) for inner in request["success"] + request.get("failure", []))
    if request["type"] != kind:
        return False
    if kind == "put":
        return (request["key"], request["value"]) == (key, value)
    return key == request["key"] or request["key"] <= key < request.get("end", "")
