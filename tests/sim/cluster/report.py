"""Tells a run as a short sequence: what users and faults did, and who wrote the objects of the violation."""

from collections.abc import Iterator
from typing import Any

from tests.sim.cluster.history import USER, Change
from tests.sim.cluster.world import World

_UNTOLD = ("managedFields", "resourceVersion", "generation", "lastTransitionTime", "lastHeartbeatTime", "lastProbeTime")
_TEXT_MAX = 140


def story_of(world: World, *, shows_all: bool) -> list[tuple[float, str]]:
    if not world.scheduler.violation and not shows_all:
        return []
    uids = {obj.uid for obj in world.involved}
    changes = [change for change in world.history.changes if change.obj.uid in uids or shows_all]
    writes = [(change.at_s, f"  {_describe(change)}") for change in changes if change.writer.host != USER]
    violation = world.scheduler.violation
    ending = [(violation.at_s, violation.details)] if violation else []
    return [*sorted([*world.scheduler.story, *writes], key=lambda line: line[0]), *ending]


def _describe(change: Change) -> str:
    if change.before is None or change.after is None:
        return f"{change.writer.host} {'creates' if change.after else 'removes'} {change.obj}"
    fields = ", ".join(_changed_fields(change.before.document, change.after.document))
    return f"{change.writer.host} writes {change.obj}: {fields[:_TEXT_MAX]}"


def _changed_fields(old: Any, new: Any, name: str = "") -> Iterator[str]:
    if old == new or name in _UNTOLD:
        return
    if name == "conditions":
        old, new = ({entry["type"]: entry["status"] for entry in conditions or ()} for conditions in (old, new))
    if name == "containerStatuses" and new:
        old, new = old and old[0]["state"], new[0]["state"]
    if isinstance(new, dict):
        for key in (old or {}) | new:
            yield from _changed_fields((old or {}).get(key), new.get(key), key)
    elif isinstance(new, list) and new and isinstance(new[0], dict):
        yield f"{name}=[{' '.join(str(entry.get('name') or entry.get('key') or '…') for entry in new)}]"
    else:
        yield f"{name}={new}"
