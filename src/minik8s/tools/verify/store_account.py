"""The store's own account of a program's keys: what they were at each revision. Pure.

It is made from snapshots and from the events of watches that are independent of the program. The store knows the order
of all writes, so a run needs no search: each call is compared with this account.
"""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from heapq import merge
from itertools import groupby

from minik8s.tools.verify.etcd_model import ModelState, execute_request
from minik8s.tools.verify.history import Delete, Event, KeyValue, Operation, Put, Range, Txn
from minik8s.tools.verify.run_format import FollowedSpan, KeyRange, StoreSnapshot, contains

_PERIOD_CHANGES_MIN = 16


class StoreAccount:
    """The versions of the followed keys. Its answers are true only for the revisions that it `covers`."""

    def __init__(self, snapshots: Sequence[StoreSnapshot], events: Iterable[Event], spans: Sequence[FollowedSpan]):
        self.changes: dict[tuple[int, str], Event] = {}
        """The events by revision and key, in that order."""
        self.contradictions: list[str] = []
        """Where the store's snapshots and events disagree."""
        self._revisions: dict[str, list[int]] = defaultdict(list)  # by key, ascending
        self._versions: dict[str, list[KeyValue | None]] = defaultdict(list)  # at those revisions
        self._put_revisions: dict[tuple[str, str], list[int]] = defaultdict(list)  # by key and value
        self._deletions: dict[str, list[int]] = defaultdict(list)  # by key
        self._deleted_keys: dict[int, list[str]] = defaultdict(list)  # by revision
        self._spans: dict[KeyRange, list[FollowedSpan]] = defaultdict(list)
        for span in spans:
            self._spans[span.key, span.end].append(span)
        self._wide_spans = [span for span in spans if span.end]

        for event in sorted(events, key=lambda event: event.kv.mod_revision):
            self._add_event(event)
        snapshot_keys = {kv.key for snapshot in snapshots for kv in snapshot.kvs}
        self._keys = sorted(snapshot_keys.union(self._revisions))
        for snapshot in sorted(snapshots, key=lambda snapshot: snapshot.revision):
            self._add_snapshot(snapshot)
        self._check_versions()

    def covers(self, key: str, end: str, first: int, last: int) -> bool:
        """Whether the account knows a range at all revisions from `first` to `last`."""
        if not key or (end not in ("", "\0") and end <= key):  # The range is empty.
            return True
        for span in self._wide_spans:
            if span.first <= first and last <= span.last and contains((span.key, span.end), key, end):
                return True
        return any(span.first <= first and last <= span.last for span in self._spans.get((key, end), ()))

    def get(self, key: str, revision: int) -> KeyValue | None:
        """Return a key at a revision; None if it did not exist."""
        index = bisect_right(self._revisions.get(key, ()), revision)
        return self._versions[key][index - 1] if index else None

    def select(self, key: str, end: str, revision: int) -> tuple[KeyValue, ...]:
        """Return the keys of a range at a revision, in their order."""
        names: Sequence[str] = (key,)
        if end:
            starts, keys = self._periods
            names = _keys_in(keys[bisect_right(starts, max(0, revision)) - 1], key, end)
        return tuple(kv for name in names if (kv := self.get(name, revision)))

    def changed_revisions(self, key: str, end: str, after: int, last: int) -> Iterator[int]:
        """Yield the revisions up to `last` at which a range has changed, ascending. A revision can be repeated."""
        return self._revisions_in(self._revisions, key, end, after, last)

    def deletion_revisions(self, key: str, end: str, after: int, last: int) -> Iterator[int]:
        """Yield the revisions up to `last` at which a key of a range was deleted, like `changed_revisions`."""
        return self._revisions_in(self._deletions, key, end, after, last)

    def changes_at(self, revision: int) -> Sequence[Event]:
        return self._changes_by_revision.get(revision, ())

    def deleted_keys(self, revision: int) -> Sequence[str]:
        return self._deleted_keys.get(revision, ())

    def can_be_end_of_lease(self, revision: int) -> bool:
        """Whether a revision does nothing but delete keys of one lease."""
        deleted = self.deleted_keys(revision)
        if not deleted or len(deleted) < len(self.changes_at(revision)):
            return False
        leases = {kv.lease if (kv := self.get(key, revision - 1)) else 0 for key in deleted}
        return len(leases) == 1 and 0 not in leases

    def put_revisions(self, key: str, value: str, after: int, last: int) -> Iterator[int]:
        """Yield the revisions up to `last` at which a key got a value, ascending."""
        return _between(self._put_revisions.get((key, value), ()), after, last)

    def put_count(self, key: str, value: str) -> int:
        return len(self._put_revisions.get((key, value), ()))

    def events(self, key: str, end: str, after: int, last: int) -> list[Event]:
        """Return the changes of a range up to `last`, in the order of their revisions."""
        places = []
        for name in _keys_in(self._keys, key, end):
            places += [(revision, name) for revision in _between(self._revisions.get(name, ()), after, last)]
        return [self.changes[place] for place in sorted(places) if place in self.changes]

    def succeeds(self, txn: Txn, revision: int) -> bool:
        """Whether the conditions of a transaction held at a revision."""
        kvs = {kv.key: kv for compare in txn.compare for kv in self.select(compare.key, compare.end, revision)}
        state = ModelState(revision, keys=tuple(kvs.values()))
        return bool(execute_request(state, Txn(txn.compare)).answer.succeeded)

    def chosen_operations(self, request: Operation, revision: int) -> Iterator[Range | Put | Delete]:
        """Yield the operations that a request would have run on the keys of a revision."""
        if not isinstance(request, Txn):
            yield request
            return
        for operation in request.success if self.succeeds(request, revision) else request.failure:
            yield from self.chosen_operations(operation, revision)

    @cached_property
    def _changes_by_revision(self) -> dict[int, list[Event]]:
        changes = defaultdict(list)
        for (revision, _), change in self.changes.items():
            changes[revision].append(change)
        return changes

    @cached_property
    def _periods(self) -> tuple[list[int], list[list[str]]]:
        """The first revisions of consecutive periods, and the sorted keys that exist or change in each of them.

        So a read of a range does not look at all keys that the range has ever had. A period has at least as many
        changes as it has keys at its start, which keeps the index as small as the account.
        """
        starts = [0]
        keys: list[set[str]] = [set()]
        changes_left = _PERIOD_CHANGES_MIN
        places = sorted((revision, key) for key, revisions in self._revisions.items() for revision in revisions)
        for revision, group in groupby(places, key=lambda place: place[0]):
            if changes_left <= 0:
                starts.append(revision)
                keys.append({key for key in keys[-1] if self.get(key, revision - 1)})
                changes_left = max(_PERIOD_CHANGES_MIN, len(keys[-1]))
            changed = [key for _, key in group]
            keys[-1].update(changed)
            changes_left -= len(changed)
        return starts, list(map(sorted, keys))

    def _revisions_in(self, by_key: dict[str, list[int]], key: str, end: str, after: int, last: int) -> Iterator[int]:
        if not end:
            yield from _between(by_key.get(key, ()), after, last)
            return
        starts, keys = self._periods
        for period in range(bisect_right(starts, max(0, after)) - 1, bisect_right(starts, last)):
            stop = min(last, starts[period + 1] - 1) if period + 1 < len(starts) else last
            yield from merge(
                *(_between(by_key.get(name, ()), after, stop) for name in _keys_in(keys[period], key, end))
            )
            after = stop

    def _add_event(self, event: Event) -> None:
        kv = event.kv
        place = (kv.mod_revision, kv.key)
        if place in self.changes:  # Followed ranges can overlap.
            return
        self.changes[place] = event
        self._revisions[kv.key].append(kv.mod_revision)
        self._versions[kv.key].append(kv if event.kind == "put" else None)
        if event.kind == "put":
            self._put_revisions[kv.key, kv.value].append(kv.mod_revision)
        else:
            self._deletions[kv.key].append(kv.mod_revision)
            self._deleted_keys[kv.mod_revision].append(kv.key)

    def _add_snapshot(self, snapshot: StoreSnapshot) -> None:
        revision = snapshot.revision
        kvs = {kv.key: kv for kv in snapshot.kvs}
        for key in _keys_in(self._keys, snapshot.key, snapshot.end):
            if self.get(key, revision) == kvs.get(key):
                continue
            if self.covers(key, "", revision - 1, revision):
                self.contradictions.append(f"a read of {key!r} at revision {revision} differs from its events")
            index = bisect_right(self._revisions[key], revision)
            self._revisions[key].insert(index, revision)
            self._versions[key].insert(index, kvs.get(key))

    def _check_versions(self) -> None:
        """Each put raises the version of its key by one, so an event that the store has left out leaves a trace."""
        for key, versions in self._versions.items():
            previous = None
            for revision, kv in zip(self._revisions[key], versions, strict=True):
                is_next = not kv or kv.version == (previous.version + 1 if previous else 1)
                if not is_next and self.covers(key, "", revision - 1, revision):
                    self.contradictions.append(f"the events of {key!r} skip a change before revision {revision}")
                previous = kv


def _keys_in(keys: Sequence[str], key: str, end: str) -> Sequence[str]:
    if not end:
        return (key,)
    stop = len(keys) if end == "\0" else bisect_left(keys, end)
    return keys[bisect_left(keys, key) : stop]


def _between(revisions: Sequence[int], after: int, last: int) -> Iterator[int]:
    return map(revisions.__getitem__, range(bisect_right(revisions, after), bisect_right(revisions, last)))
