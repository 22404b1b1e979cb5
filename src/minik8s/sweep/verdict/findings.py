"""Explains the findings of a sweep: the cause in one sentence, the requests around it, and the differences. Pure."""

import shlex
from collections.abc import Sequence

import msgspec

from minik8s.cluster.calls.request_log import LoggedRequest
from minik8s.sweep.disturbances.disturbance import CHANGED, KINDS, UNANSWERED, Disturbance
from minik8s.sweep.observation.outcomes import Difference, RunOutcome

_BEFORE, _AFTER = 3, 6
"""How many requests a report shows before and after the disturbed one."""
_DIFFERENCES_MAX = 12
_ORDER = ("failed", "crashed", "recreated", "missing", "extra", "changed", "created", "number", "left", "endless")
"""The kinds of differences, the most telling ones first. `number`: a changed number, such as a count in a status."""
_DERIVED = frozenset({"Pod", "ReplicaSet", "Job"})
"""Kinds that other objects usually create. If their owner is different, too, the owner is named."""


class Finding(msgspec.Struct):
    """A problem that a sweep has found: a disturbance, and how it changes the final result of the scenario.

    Without a disturbance, it is a problem that the programs always have, or a race.
    """

    disturbance: Disturbance | None  # None: the programs do this without any disturbance
    differences: list[Difference]
    requests: list[LoggedRequest]
    seen: int
    runs: int
    """The number of runs with the disturbance, if any; `seen` of them have shown the problem."""
    alike: list[Disturbance] = msgspec.field(default_factory=list)
    """Other disturbances that had the same effect in a single run."""
    undisturbed_seen: int = 0
    undisturbed_runs: int = 0
    """The number of runs without any disturbance; `undisturbed_seen` of them have shown the problem."""
    prevented: int = 0
    """For a problem without a disturbance: the number of disturbances that have prevented it."""
    outcome: RunOutcome = msgspec.field(default_factory=RunOutcome)
    """The last run that has shown the problem."""

    @property
    def sentence(self) -> str:
        """The cause and the effect in one sentence."""
        if self.disturbance:
            return f"If {cause(self.disturbance)}, {effect(self.differences)}."
        share = f"in {self.seen} of {self.runs} runs " if self.seen < self.runs else ""
        return f"Without any disturbance, {share}{effect(self.differences)}."


def finding(
    disturbance: Disturbance, differences: list[Difference], outcome: RunOutcome, seen: int, runs: int
) -> Finding:
    """Return the finding that `seen` of `runs` runs with this disturbance have shown, the last one with `outcome`."""
    is_write_at_start = disturbance.moment.is_at_start and disturbance.moment.verb != "watch"
    requests = outcome.start_requests if is_write_at_start else outcome.requests
    return Finding(disturbance, differences, requests_around(requests, disturbance), seen, runs, outcome=outcome)


def cause(disturbance: Disturbance) -> str:
    """Return a clause that describes the disturbance."""
    moment = disturbance.moment
    if disturbance.kind == CHANGED:
        return f"`{disturbance.change}` is set in {moment.resource} {moment.name}, and then changed back"
    number = {1: "", 2: "the second ", 3: "the third "}.get(moment.number, f"the {moment.number}th ")
    return KINDS[disturbance.kind][2].format(request=f"{number}`{moment}`")


def main_difference(differences: Sequence[Difference]) -> Difference:
    """Return the difference that explains the others best."""
    return min(differences, key=rank)


def rank(difference: Difference) -> tuple[int, int, bool]:
    """Return how well a difference explains others. The lowest rank explains them best."""
    kind = "number" if is_number(difference) else difference.kind
    return difference.phase, _ORDER.index(kind), difference.object.kind in _DERIVED


def is_number(difference: Difference) -> bool:
    """Whether a number has changed, such as a count in a status. It usually follows from another difference."""
    return difference.kind == "changed" and all(
        value.isdecimal() for value in (difference.expected, difference.actual) if value
    )


def effect(differences: Sequence[Difference]) -> str:
    """Return a clause that describes the main difference."""
    main = main_difference(differences)
    match main.kind:
        case "failed":
            return f"the test fails: {main.actual.splitlines()[0] if main.actual else ''}"
        case "missing" if main.actual == "0":
            return f"no {main.object} is ever created"
        case "missing":
            return f"only {main.actual} of {main.expected} {main.object} are ever created"
        case "extra" if main.expected == "0":
            return f"{main.object} exists, which is not there otherwise"
        case "extra":
            return f"there are {main.actual} {main.object} instead of {main.expected}"
        case "created":
            return f"{main.actual} {main.object} are created instead of {main.expected}"
        case "left":
            return f"{main.object} is left after the deletion"
        case "recreated":
            return f"{main.object} is deleted and created again"
        case "endless":
            return f"the changes of {main.object} never end"
        case "crashed":
            return f"the program ends again and again, with the exit code {main.actual}"
        case _ if not main.actual:
            return f"`{main.path}` of {main.object} is never set to {main.expected}"
        case _ if not main.expected:
            return f"`{main.path}` of {main.object} stays {main.actual}, and is not set otherwise"
    return f"`{main.path}` of {main.object} stays {main.actual} instead of {main.expected}"


def requests_around(requests: Sequence[LoggedRequest], disturbance: Disturbance) -> list[LoggedRequest]:
    """Return the writes, and the failed requests, around the disturbed one, which is marked by its message.

    If a watch was disturbed, they are the first ones of the scenario.
    """
    chosen = disturbance.moment.filter
    number, place, shown = 0, 0, []
    for request in requests:
        if request.is_write or request.code >= 400:
            shown.append(request)
        if request.is_write and chosen.matches(request):
            number += 1
            if number == disturbance.moment.number:
                place = len(shown) - 1
                code = 0 if disturbance.kind in UNANSWERED else request.code
                shown[place] = msgspec.structs.replace(request, code=code, message="← disturbed")
    return shown[max(0, place - _BEFORE) : place + _AFTER + 1]


def text(found: Finding, number: int, command: Sequence[str] = ()) -> str:
    """Return the report of a finding. `command` is the command line of the sweep; without it, it was a test."""
    lines = [f"{number}. {found.sentence}"]
    if found.disturbance:
        lines.append(f"   Seen in {found.seen} of {found.runs} runs.")
    if found.undisturbed_seen:
        share = f"{found.undisturbed_seen} of {found.undisturbed_runs} runs"
        lines.append(f"   It also happens now and then without any disturbance: in {share}.")
    if found.prevented:
        lines.append(f"   It depends on the timing: {found.prevented} disturbances have prevented it.")
    if found.alike:
        lines += ["   Single runs ended in the same way if", *(f"     - {cause(each)}" for each in found.alike)]
    if found.requests:
        lines += ["   Requests of the program around this moment:", *map(_request_line, found.requests)]
    lines += [f"   {_heading(found)}:", *map(_difference_line, found.differences[:_DIFFERENCES_MAX])]
    if (more := len(found.differences) - _DIFFERENCES_MAX) > 0:
        lines.append(f"     and {more} more")
    if command:
        lines.append(f"   To repeat this run: {shlex.join(repeat_command(command, found.disturbance))}")
    elif found.disturbance:
        lines.append(f'   To repeat only this run: @sweep(…, only="{found.disturbance.id}")')
    return "\n".join(lines)


def _heading(found: Finding) -> str:
    """Return what the differences of a finding refer to."""
    if found.disturbance:
        return "Differences from undisturbed runs"
    if found.prevented:
        return "Differences from the runs with these disturbances"
    if all(each.kind == "endless" for each in found.differences):
        return "In each run"
    return "Differences from other undisturbed runs"


def repeat_command(command: Sequence[str], disturbance: Disturbance | None) -> list[str]:
    """Return the command line that repeats one disturbance of a sweep."""
    if disturbance is None:
        return [*command]
    place = command.index("--") if "--" in command else len(command)
    options = [
        option
        for before, option in zip(["", *command], command[:place], strict=False)
        if "--only" not in (before, option) and not option.startswith("--only=")
    ]
    return [*options, "--only", disturbance.id, *command[place:]]


def _request_line(request: LoggedRequest) -> str:
    place = " ".join(filter(None, (request.verb, request.resource, request.name)))
    return f"     {request.at[11:23]} {place}: {request.code or 'no response'}  {request.message}".rstrip()


def _difference_line(one: Difference) -> str:
    match one.kind:
        case "changed":
            return f"     {one.object}: {one.path}: {one.expected or 'not set'} → {one.actual or 'not set'}"
        case "created":
            return f"     {one.object}: created {one.actual} times instead of {one.expected}"
        case "missing" | "extra" | "left":
            return f"     {one.object}: {one.expected} → {one.actual}"
        case "failed":
            return f"     the test fails: {one.actual}"
        case "recreated":
            return f"     {one.object}: deleted and created again"
        case "crashed":
            return f"     the program ends again and again, with the exit code {one.actual}"
    return f"     {one.object}: its changes never end"


def as_json(found: Finding, command: Sequence[str]) -> dict[str, object]:
    """Return a finding as a document for `--json`."""
    return {
        "summary": found.sentence,
        "disturbance": found.disturbance.id if found.disturbance else None,
        "alike": [each.id for each in found.alike],
        "seen": found.seen,
        "runs": found.runs,
        "undisturbed": {"seen": found.undisturbed_seen, "runs": found.undisturbed_runs},
        "prevented": found.prevented,
        "requests": [msgspec.to_builtins(each) for each in found.requests],
        "differences": [
            {
                "kind": each.kind,
                "object": "/".join(each.object),
                "path": each.path,
                "expected": each.expected,
                "actual": each.actual,
            }
            for each in found.differences
        ],
        "log": found.outcome.log,
        "command": repeat_command(command, found.disturbance),
    }
