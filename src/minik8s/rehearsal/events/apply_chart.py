"""The event `apply`: a chart or manifests are installed in the copy of a cluster."""

from collections.abc import Iterator
from functools import partial

from minik8s.rehearsal.events.event import EventKind, InstalledSource, PlannedEvent
from minik8s.rehearsal.runs.release_actions import install


def _plan(installed: InstalledSource) -> Iterator[PlannedEvent]:
    if installed.applied:
        perform = partial(install, version=installed.versions.current, text="it is applied")
        yield PlannedEvent(installed.applied, f"{installed.applied} is applied", perform)


APPLY = EventKind("apply", _plan, "it needs a cluster or a dump as the source, and a chart or manifests as its target")
