"""The classes of disturbances that a sweep knows: their plan, their IDs, and their descriptions."""

from collections.abc import Iterable

from minik8s.sweep.disturbances.api_faults import FaultyRequest
from minik8s.sweep.disturbances.changed_fields import ChangedField
from minik8s.sweep.disturbances.disturbance import CHANGED, KINDS, Disturbance, Moment
from minik8s.sweep.disturbances.injection import Injection, UndisturbedRuns
from minik8s.sweep.disturbances.kills import IdleRestart, KillAfterWrite

CLASSES: tuple[type[Injection], ...] = (
    FaultyRequest,
    KillAfterWrite,
    IdleRestart,
    ChangedField,
)
INJECTIONS = {kind: each for each in CLASSES for kind in each.kinds}
ALL_KINDS = tuple(dict.fromkeys([*KINDS, *INJECTIONS]))
"""If several kinds have the same effect, the first one explains it best."""
_LIKELIEST = ("error", "lost", "killed", "conflict", "slow", "failing", "late", "restarted")
"""The kinds that break programs most often, in this order."""


def plan_all(undisturbed: UndisturbedRuns) -> list[Disturbance]:
    """Return the disturbances of all classes, in the order of their kinds."""
    planned = [each for injection in CLASSES for each in injection.plan(undisturbed)]
    return sorted(planned, key=lambda each: ALL_KINDS.index(each.kind))


def likeliest_first(planned: Iterable[Disturbance]) -> list[Disturbance]:
    """Return disturbances in the order in which they are likely to find something that the others before have not."""
    kinds = [*_LIKELIEST, *ALL_KINDS]
    return sorted(planned, key=lambda each: (each.moment.number, kinds.index(each.kind)))


def cause(disturbance: Disturbance) -> str:
    """Return a clause that describes the disturbance."""
    moment = disturbance.moment
    number = {1: "", 2: "the second ", 3: "the third "}.get(moment.number, f"the {moment.number}th ")
    clause = INJECTIONS[disturbance.kind].kinds[disturbance.kind]
    return clause.format(request=f"{number}`{moment}`", object=moment.target, change=disturbance.change)


def parse(text: str) -> Disturbance:
    """Return the disturbance with this `id`. Raises ValueError."""
    parts = text.split(":")
    if parts[0] == CHANGED and len(parts) > 3 and "=" in text and "/" in parts[2]:
        namespace, _, name = parts[2].partition("/")
        return Disturbance(CHANGED, Moment("patch", parts[1], namespace, name, 1), text.split(":", 3)[3])
    if len(parts) < 5 or parts[0] not in INJECTIONS.keys() - {CHANGED} or not parts[-1].isdigit() or int(parts[-1]) < 1:
        raise ValueError(f"{text!r} is not a disturbance such as lost:create:services:default/web:1")
    kind, verb, resource, place, number = parts[0], parts[1], parts[2], ":".join(parts[3:-1]), int(parts[-1])
    namespace, _, name = place.partition("/")
    is_at_start = verb.startswith("start/")
    found = Disturbance(kind, Moment(verb.removeprefix("start/"), resource, namespace, name, number, is_at_start))
    try:
        _ = found.fault if kind in KINDS else found.moment.filter  # Raises ValueError for a wrong verb.
    except ValueError as error:
        raise ValueError(f"{text!r}: {error}") from None
    return found
