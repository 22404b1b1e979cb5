"""The watchers of a store member, and the hub that notifies their streams of new revisions. Pure.

There are no queues of events. When a revision is committed, the hub only marks the watchers that match it, with the
first revision that they have not received, and wakes their streams (`watch_stream`). A stream reads the events from the
history of the keys when its client is ready. So a slow client delays only itself, and events are in order, unique and
complete, as they come from one history. If a slow watcher needs revisions that were compacted, it is cancelled with the
compact revision, as in etcd. `watch_events` finds and encodes the events.
"""

from collections.abc import Hashable
from dataclasses import dataclass, field
from typing import Protocol

from minik8s.store import protobuf_encoding
from minik8s.store.services.range_index import KeyRange, RangeIndex
from minik8s.store.services.watch_events import WatchEventReader
from minik8s.store.state.key_versions import KeyVersion, in_range
from minik8s.store.state.mvcc import Mvcc
from minik8s.store.state.response_body import Body


@dataclass(slots=True, eq=False)
class Watcher:
    """One watch of a client's stream: its keys and options, and the next revision that it needs.

    A watcher that `is_behind` (etcd says unsynced) has received everything before `next_revision`. Any other has
    received everything so far. Its `next_revision` may be old, so that a write need not visit the watchers of other
    keys.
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
    large_revision: int = 0  # the last one whose events have turned out to be too large for one step
    encoded_id: bytes = field(init=False)

    def __post_init__(self) -> None:
        self.encoded_id = protobuf_encoding.integer_field(2, self.id)  # Field 2 of a WatchResponse is watch_id.

    def query(self) -> Hashable:
        """Return a key that is equal for watchers which get the same events next, so that they can share the work."""
        return self.next_revision, self.key, self.end, self.puts, self.deletes, self.prev_kv, self.fragment

    def matches(self, record: KeyVersion) -> bool:
        """Whether the watcher wants the event of a change. A record with the version 0 is a deletion."""
        is_wanted = self.puts if record.version else self.deletes
        return is_wanted and in_range(record.key, self.key, self.end)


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
        self.watcher_count = 0
        self.events = WatchEventReader(mvcc)

    def revision_committed(self, revision: int) -> None:
        """Mark the watchers of the keys that a new revision has changed, and wake their streams."""
        self.events.changes_read = 0
        if self._watchers:
            changes = self.mvcc.changes_at(revision)
            written_keys = [record.key for record in changes if record.version]
            if written_keys:
                self._mark_matching_unsynced(written_keys, revision, is_deletion=False)
            if len(written_keys) < len(changes):
                deleted_keys = [record.key for record in changes if not record.version]
                self._mark_matching_unsynced(deleted_keys, revision, is_deletion=True)
        if self._waiting_streams:
            self._notify_waiting_streams(revision)

    def add_watcher(self, watcher: Watcher, stream: RevisionListener) -> None:
        """Register a watcher. One that starts in the past is behind at once, and so reads the history first."""
        watchers = self._watchers.setdefault((watcher.key, watcher.end), {})
        watchers[watcher] = stream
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

    def encoded_event(self, record: KeyVersion, *, prev_kv: bool) -> Body:
        """Return the event of a change, which is encoded once for all streams."""
        return self.events.encoded_event(record, prev_kv=prev_kv)

    def state_restored(self, revision_before: int) -> None:
        """Wake the watchers after a snapshot has replaced the state, because it may contain events for them.

        Each continues at its position, never before it, which would repeat events. If that position was compacted, the
        watcher is cancelled.
        """
        current_revision = self.mvcc.revision
        for watchers in self._watchers.values():
            for watcher, stream in watchers.items():
                if watcher.is_behind or watcher.next_revision > current_revision:
                    continue
                # The watcher has received everything up to here; other revisions contain nothing for it.
                watcher.next_revision = max(watcher.next_revision, revision_before + 1)
                if watcher.next_revision <= current_revision:
                    self._mark_unsynced(watcher, stream)
        self.events.clear_caches()
        self._notify_waiting_streams(current_revision)

    def lease_renewed(self, lease: object) -> None:
        """Does nothing: watchers do not depend on leases."""

    def lease_ended(self, lease_id: int) -> None:
        """Does nothing: the deletion of the lease's keys is a revision."""

    def _mark_matching_unsynced(self, keys: list[bytes], revision: int, *, is_deletion: bool) -> None:
        """Mark the watchers of these keys. Those that are behind already will find this revision in the history."""
        is_sorted = self.events.check_key_order(keys, revision)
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

    def _notify_waiting_streams(self, revision: int) -> None:
        streams = self._waiting_streams
        self._waiting_streams = set()
        for stream in streams:
            stream.revision_committed(revision)
