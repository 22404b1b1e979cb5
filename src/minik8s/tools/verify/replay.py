"""Reconstructs the history of a store from the ordered calls: the changes and keys of every revision. Pure."""

from collections.abc import Sequence

from minik8s.tools.verify.history import Event, KeyValue, in_range
from minik8s.tools.verify.linearize import LinearizedCall


class ReconstructedHistory:
    """The changes and keys of the store at every revision. Revision 1 is the empty store."""

    def __init__(self) -> None:
        self._events: list[tuple[Event, ...]] = [(), ()]  # by revision
        self._keys: list[tuple[KeyValue, ...]] = [(), ()]
        self._begun_s: list[float] = [0.0, 0.0]

    @property
    def last_revision(self) -> int:
        """The newest revision."""
        return len(self._events) - 1

    def extend(self, order: Sequence[LinearizedCall]) -> None:
        """Add the effects of the next calls."""
        for linearized in order:
            effect = linearized.step
            if effect.events:
                assert effect.state.revision == self.last_revision + 1
                self.append(effect.events, effect.state.keys, linearized.call.begin_s)

    def append(self, events: tuple[Event, ...], keys: tuple[KeyValue, ...], begun_s: float) -> None:
        """Add the next revision."""
        self._events.append(events)
        self._keys.append(keys)
        self._begun_s.append(begun_s)

    def events_at(self, revision: int) -> tuple[Event, ...]:
        """Return the changes of `revision`."""
        return self._events[revision]

    def write_started_s(self, revision: int) -> float:
        """Return when the write of `revision` started. No client can know the revision earlier."""
        return self._begun_s[revision]

    def select_range(self, revision: int, key: str, end: str) -> tuple[KeyValue, ...]:
        """Return the keys in [key, end) at `revision`."""
        return tuple(kv for kv in self._keys[revision] if in_range(kv.key, key, end))
