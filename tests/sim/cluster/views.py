"""What a component may have had in its caches when it decided on a write.

A decision that counts objects is right if it is right for one of these views. Each cache may be at another moment, but
none is older than faults can explain, and a component knows its own writes.
"""

from collections.abc import Callable, Iterator

from tests.sim.cluster.history import SERVERS, Change, History
from tests.sim.cluster.objects import Object

_CACHE_S = 1.0  # from a change to the last write that is decided without it
_RECOVERY_S = 35.0  # After a fault, watches and requests may wait this long for their next attempt.


def earliest_cached_s(history: History, host: str, at_s: float) -> float:
    """Return the oldest moment that the caches of a host may show at a time."""
    delays = [delay for delay in history.delays if delay.host in (host, SERVERS)]
    spans = [(delay.end_s + (_RECOVERY_S if delay.breaks_watches else _CACHE_S), delay.start_s) for delay in delays]
    spans += [(lag.end_s + _CACHE_S, lag.start_s) for lag in history.lags if lag.host == host]
    earliest_s = at_s - _CACHE_S
    for end_s, start_s in sorted(spans, reverse=True):
        if end_s >= earliest_s:
            earliest_s = min(earliest_s, start_s - _CACHE_S)
    return earliest_s


def may_be_reordered(history: History, component: str, at_s: float) -> bool:
    """Whether a write of a component may have taken effect after its sender, or the next leader, had gone on."""
    delays = [delay for delay in history.delays if delay.reorders and delay.end_s + _RECOVERY_S > at_s]
    return any(delay.host.startswith((component, SERVERS)) for delay in delays)


class Views:
    """The views from which the writer of a change may have decided on it."""

    def __init__(self, history: History, change: Change) -> None:
        self._history, self._change = history, change
        self._component = change.writer.component
        self.since_s = earliest_cached_s(history, change.writer.host, change.at_s)

    def changes(self, kind: str) -> list[Change]:
        """Return the changes that the writer may not have seen, the latest first."""
        return [change for change in reversed(self._history.changes_of(kind)) if change.at_s >= self.since_s]

    def versions(self, kind: str, name: str | None, namespace: str = "") -> list[Object]:
        """Return the versions of all objects that have had a name."""
        present = self._history.now.get(kind, name, namespace)
        earlier = [change.before for change in self.changes(kind) if change.before and change.before.name == name]
        return [present, *earlier] if present else earlier

    def controllers(self, obj: Object) -> list[Object]:
        """Return the versions of an object's controller in which it is not being deleted."""
        versions = self.versions(obj.controller["kind"], obj.controller["name"], obj.namespace)
        return [version for version in versions if version.uid == obj.controller["uid"] and not version.is_deleting]

    def lists(self, kind: str, is_own: Callable[[Change], object] = lambda change: False) -> Iterator[list[Object]]:
        """Yield the objects of a kind before the change. None lacks a write of the same component that `is_own`."""
        objects = {obj.uid: obj for obj in self._history.now.all(kind)}
        knows_own = not may_be_reordered(self._history, self._component, self._change.at_s)
        known = set()
        if self._change.obj.kind != kind:
            yield list(objects.values())
        for change in self.changes(kind):
            is_earlier_write = change is not self._change and change.writer.component == self._component
            if knows_own and is_earlier_write and is_own(change):
                known.add(change.obj.uid)
            if change.obj.uid in known:
                continue
            if change.before:
                objects[change.obj.uid] = change.before
            else:
                objects.pop(change.obj.uid, None)
            yield list(objects.values())
