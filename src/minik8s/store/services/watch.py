"""The watchers of a store member, and the hub that notifies their streams of new revisions. Pure.

There are no queues of events. When a revision is committed, the hub only marks the watchers that match it, with the
first revision that they have not received, and wakes their streams (`watch_stream`). A stream reads the events from the
history of the keys when its client is ready. So a slow client delays only itself, and events are in order, unique and
complete, as they come from one history. If a slow watcher needs revisions that were compacted, it is cancelled with the
compact revision, as in etcd.
"""

from array import array
from bisect import bisect_left
from collections.abc import Hashable, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field
from itertools import chain
from typing import Protocol

from minik8s.kit.data.bounded_cache import BoundedCache, SizeLimitedCache
from minik8s.store import protobuf_encoding
from minik8s.store.services.range_index import KeyRange, RangeIndex
from minik8s.store.state.key_versions import FROM_KEY, KeyVersion
from minik8s.store.state.mvcc import Mvcc, in_range
from minik8s.store.steps import Steps, in_parts

_CACHED_EVENTS_BYTES = 4 << 20
_CACHE_ENTRY_BYTES = 1024  # for the entry itself, and the version that it keeps in memory
_SCANNED_CHANGES_MAX = 32  # of one revision; more are searched in the order of their keys
_SORTED_REVISIONS_MAX = 16


@dataclass(slots=True, eq=False)
class Watcher:
    """One watch of a client's stream: its keys and options, and the next revision that it needs.

    If `is_behind`, it has received everything before `next_revision`, else everything.
    """

    id: int
    key: bytes
    end: bytes  # as in Range: empty for one key, a zero byte for everything from `key` on
    next_revision: int
    puts: bool = True
    deletes: bool = True
    prev_kv: bool = False
    progress_notify: bool = False
    fragment: bool = False
    is_behind: bool = False
    is_idle: bool = False  # nothing was sent since the last progress interval
    encoded_id: bytes = field(init=False)

    def __post_init__(self) -> None:
        self.encoded_id = protobuf_encoding.integer_field(2, self.id)

    def query(self) -> Hashable:
        """Watchers with equal queries get the same events next."""
        return self.next_revision, self.key, self.end, self.puts, self.deletes, self.prev_kv, self.fragment

    def matches(self, record: KeyVersion) -> bool:
        return (self.puts if record.version else self.deletes) and in_range(record.key, self.key, self.end)


class RevisionListener(Protocol):
    """The interface of watch streams, which WatchHub notifies of new revisions."""

    def mark_unsynced(self, watcher: Watcher) -> None:
        """A watcher has new events to read."""

    def revision_committed(self, revision: int) -> None:
        """A new revision was committed. Called only after `WatchHub.notify_on_next_revision`."""


class WatchHub:
    """All watchers of a member by the keys that they watch. Notifies their streams of new revisions."""

    def __init__(self, mvcc: Mvcc) -> None:
        self.mvcc = mvcc
        self._watchers: dict[KeyRange, dict[Watcher, RevisionListener]] = {}
        self._ranges = RangeIndex()  # the keys of _watchers
        self._waiting_streams: set[RevisionListener] = set()
        # Most watchers are at the newest revision, so each event is encoded once for all of them.
        self._encoded_events = _new_event_cache()
        # For large revisions, the positions of their changes in the order of the keys.
        self._key_orders: BoundedCache[int, Sequence[int]] = BoundedCache(_SORTED_REVISIONS_MAX)
        self.watcher_count = 0
        self.changes_read = 0
        """The changes of large revisions that all streams have read since the last commit, or the last pause of one."""

    def add_watcher(self, watcher: Watcher, stream: RevisionListener) -> None:
        self._watchers.setdefault((watcher.key, watcher.end), {})[watcher] = stream
        self._ranges.add(watcher.key, watcher.end)
        self.watcher_count += 1
        if watcher.next_revision <= self.mvcc.revision:
            self._mark_unsynced(watcher, stream)

    def remove_watcher(self, watcher: Watcher) -> None:
        self.watcher_count -= 1
        watchers = self._watchers[watcher.key, watcher.end]
        del watchers[watcher]
        if not watchers:
            del self._watchers[watcher.key, watcher.end]
            self._ranges.remove(watcher.key, watcher.end)

    def notify_on_next_revision(self, stream: RevisionListener) -> None:
        """Notify `stream` once, of the next revision."""
        self._waiting_streams.add(stream)

    def forget_stream(self, stream: RevisionListener) -> None:
        """Forget a closed stream. Its watchers are removed separately."""
        self._waiting_streams.discard(stream)

    def revision_committed(self, revision: int) -> None:
        self.changes_read = 0
        if self._watchers:
            changes = self.mvcc.changes_at(revision)
            written_keys = [record.key for record in changes if record.version]
            if written_keys:
                self._mark_matching_unsynced(written_keys, revision, is_deletion=False)
            if len(written_keys) < len(changes):
                deleted_keys = [record.key for record in changes if not record.version]
                self._mark_matching_unsynced(deleted_keys, revision, is_deletion=True)
        if self._waiting_streams:
            waiting, self._waiting_streams = self._waiting_streams, set()
            for stream in waiting:
                stream.revision_committed(revision)

    def lease_renewed(self, lease: object) -> None:
        """Does nothing: watchers do not depend on leases."""

    def lease_ended(self, lease_id: int) -> None:
        """Does nothing: the deletion of the lease's keys is a revision."""

    def state_restored(self, revision_before: int) -> None:
        """Let every watcher continue at its position, never before it (etcd's issue 15271). If that was compacted, it
        is cancelled."""
        current_revision = self.mvcc.revision
        for watcher, stream in chain.from_iterable(watchers.items() for watchers in self._watchers.values()):
            if not watcher.is_behind and watcher.next_revision <= current_revision:
                # The watcher has received everything up to here; other revisions contain nothing for it.
                watcher.next_revision = max(watcher.next_revision, revision_before + 1)
                if watcher.next_revision <= current_revision:
                    self._mark_unsynced(watcher, stream)
        self._encoded_events = _new_event_cache()
        self._key_orders.clear()
        waiting, self._waiting_streams = self._waiting_streams, set()
        for stream in waiting:
            stream.revision_committed(current_revision)

    def candidate_positions(self, watcher: Watcher, revision: int) -> Sequence[int]:
        """Return the positions of those changes in an available revision that may match the watcher, without order."""
        changes = self.mvcc.changes_at(revision)
        if len(changes) <= _SCANNED_CHANGES_MAX:
            return range(len(changes))

        def key_at(position: int) -> bytes:
            return changes[position].key

        order = self._key_orders.get(revision)
        if order is None:
            keys = [record.key for record in changes]
            order = range(len(keys))
            if keys != sorted(keys):  # The largest revisions are deletions, which are in order.
                order = array("I", sorted(order, key=keys.__getitem__))
            self._key_orders.put(revision, order)
        end = watcher.end or watcher.key + b"\0"
        first = bisect_left(order, watcher.key, key=key_at)
        last = len(order) if end == FROM_KEY else bisect_left(order, end, key=key_at)
        self.changes_read += last - first
        return order[first:last]

    def encoded_event(self, record: KeyVersion, *, prev_kv: bool) -> bytes:
        """Encode the Event of a change as field 11 of WatchResponse (events)."""
        encoded = self._encoded_events.get((record, prev_kv))
        return encoded or self._encoded_events.put((record, prev_kv), self._encode_event(record, prev_kv))

    def encode_steps(self, watcher: Watcher) -> Steps[list[bytes]]:
        """Encode the events of the watcher's next revision, as they are in the first step. They are too many for the
        cache. Unless the watcher wants fragments, those of one step are joined."""
        revision, encoded = watcher.next_revision, []
        changes = self.mvcc.changes_at(revision)
        has_previous = watcher.prev_kv and revision > self.mvcc.compact_revision
        positions = self.candidate_positions(watcher, revision)
        # Any pin keeps the versions that all keys have now. Only previous values need them.
        with self.mvcc.pin_range(b"", b"") if has_previous else nullcontext() as pin:
            yield
            for part in in_parts(sorted(positions)):
                events = [
                    _event_field(record, pin.version_at(record.key, revision - 1) if pin else None)
                    for position in part
                    if watcher.matches(record := changes[position])
                ]
                encoded += events if watcher.fragment or not events else [b"".join(events)]
                yield
        return encoded

    def _mark_matching_unsynced(self, keys: list[bytes], revision: int, *, is_deletion: bool) -> None:
        is_sorted = len(keys) > _SCANNED_CHANGES_MAX and keys == sorted(keys)
        if is_sorted and len(keys) == len(self.mvcc.changes_at(revision)):
            self._key_orders.put(revision, range(len(keys)))
        for key_range in self._ranges.containing_any(keys, is_sorted=is_sorted):
            for watcher, stream in self._watchers[key_range].items():
                is_wanted = watcher.deletes if is_deletion else watcher.puts
                if is_wanted and not watcher.is_behind and watcher.next_revision <= revision:
                    # There was nothing for this watcher before, so it can start at this revision.
                    watcher.next_revision = revision
                    self._mark_unsynced(watcher, stream)

    def _mark_unsynced(self, watcher: Watcher, stream: RevisionListener) -> None:
        watcher.is_behind = True
        stream.mark_unsynced(watcher)

    def _encode_event(self, record: KeyVersion, prev_kv: bool) -> bytes:
        previous_revision = record.mod_revision - 1
        has_previous = prev_kv and previous_revision >= self.mvcc.compact_revision
        return _event_field(record, self.mvcc.get(record.key, previous_revision) if has_previous else None)


def _event_field(record: KeyVersion, previous: KeyVersion | None) -> bytes:
    event = protobuf_encoding.integer_field(1, not record.version) + record.framed
    if previous:
        event += protobuf_encoding.renumber_field(3, previous.framed)
    return protobuf_encoding.message_field(11, event)


def _new_event_cache() -> SizeLimitedCache[tuple[KeyVersion, bool], bytes]:
    return SizeLimitedCache(_CACHED_EVENTS_BYTES, lambda _, encoded: len(encoded) + _CACHE_ENTRY_BYTES)
