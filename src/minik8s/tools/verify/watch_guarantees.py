"""Checks the responses of a watch against the reconstructed history, for each of etcd's guarantees. Pure.

A watch must be ordered by revision, unique, reliable (no gaps), atomic (a revision in one response), resumable (from
the requested revision) and bookmarkable (a progress notification at R follows all events up to R), with correct
previous values, and never earlier than the write. All of this is compared with one expected sequence; the message names
the violated guarantee.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field

from minik8s.tools.verify.history import Event, RecordedWatch, WatchResponse, in_range
from minik8s.tools.verify.replay import ReconstructedHistory


def check_watch(watch: RecordedWatch, replay: ReconstructedHistory) -> list[str]:
    """Return the first error of a watch, as later ones follow from it; empty if there is none."""
    name = f"watch {watch.watcher} on {watch.member} from revision {watch.start_revision or 'now'}"
    checker = WatchChecker(watch, replay)
    for number, reply in enumerate(watch.replies):
        if error := checker.response_error(reply):
            return [f"{name}, message {number}: {error}"]
    return []


@dataclass(slots=True)
class WatchChecker:
    """Checks the responses of one watch in order, and knows the next revision that it expects."""

    watch: RecordedWatch
    replay: ReconstructedHistory
    next_revision: int = field(init=False)
    """The watch has received everything before this revision."""
    progress_revision: int = 0

    def __post_init__(self) -> None:
        self.next_revision = self.watch.start_revision

    def response_error(self, reply: WatchResponse) -> str:
        """Return what is wrong with the next response; empty if it is correct."""
        if reply.is_created:
            # A watch without a start revision begins after the revision at which it is created.
            self.next_revision = self.next_revision or reply.revision + 1
            return ""
        if reply.is_cancelled:
            return self._cancellation_error(reply)
        return self._progress_error(reply) if reply.is_progress else self._events_error(reply)

    def _cancellation_error(self, reply: WatchResponse) -> str:
        if reply.compact_revision and reply.compact_revision <= self.next_revision:
            return f"cancelled for compaction at {reply.compact_revision}, which is not past {self.next_revision}"
        return ""

    def _progress_error(self, reply: WatchResponse) -> str:
        revision = reply.revision
        if revision < self.progress_revision:
            return f"progress went back from {self.progress_revision} to {revision}"
        self.progress_revision = revision
        if revision > self.replay.last_revision:
            return f"progress at {revision}, but the last revision is {self.replay.last_revision}"
        missing = next(self.expected_events(self.next_revision, revision), None)
        if missing:
            return f"progress at {revision}, but revision {missing.kv.mod_revision} was not reported before: skipped"
        self.next_revision = max(self.next_revision, revision + 1)
        return ""

    def _events_error(self, reply: WatchResponse) -> str:
        events = reply.events
        revisions = [event.kv.mod_revision for event in events]
        newest_revision = max(revisions)
        if newest_revision > self.replay.last_revision:
            return f"revision {newest_revision} was reported, but the last one is {self.replay.last_revision}"
        if revisions != sorted(revisions):
            return f"reordered: revisions {revisions}"
        if revisions[0] < self.next_revision:
            return f"repeated: revision {revisions[0]} again, or before its start; {self.next_revision} was next"
        if reply.revision < newest_revision:
            return f"the header says {reply.revision}, the newest event {newest_revision}"
        if reply.at_s < self.replay.write_started_s(newest_revision):
            return f"revision {newest_revision} was reported before its write started"

        expected = list(self.expected_events(self.next_revision, newest_revision))
        if list(map(_without_previous_value, events)) != list(map(_without_previous_value, expected)):
            return _describe_difference(events, expected)
        for event, original in zip(events, expected, strict=True):
            # A previous value may be missing, as it was compacted, but it must not be wrong.
            if event.previous is not None and not self.watch.has_previous:
                return f"a previous value at revision {event.kv.mod_revision}, which was not requested"
            if event.previous is not None and event.previous != original.previous:
                return f"previous value at revision {event.kv.mod_revision}: {event.previous}, not {original.previous}"
        self.next_revision = newest_revision + 1
        return ""

    def expected_events(self, first: int, last: int) -> Iterator[Event]:
        """Yield the events that the watch must report for the revisions from `first` to `last`."""
        watch = self.watch
        for revision in range(max(first, 2), last + 1):  # Revision 1 is the empty store, and has no events.
            for event in self.replay.events_at(revision):
                if in_range(event.kv.key, watch.key, watch.end) and event.kind not in watch.without:
                    yield event


def _without_previous_value(event: Event) -> Event:
    return Event(event.kind, event.kv)


def _describe_difference(actual: tuple[Event, ...], expected: list[Event]) -> str:
    received = {_without_previous_value(event) for event in actual}
    expected_events = {_without_previous_value(event) for event in expected}
    if len(received) < len(actual):
        return "repeated: an event twice in one message"
    if skipped := sorted(event.kv.mod_revision for event in expected_events - received):
        is_last_revision_partial = skipped[-1] == actual[-1].kv.mod_revision
        remark = " (one revision in part: not atomic)" if is_last_revision_partial else ""
        return f"skipped: events of revisions {skipped[:5]}{remark}"
    if invented := sorted(event.kv.mod_revision for event in received - expected_events):
        return f"events at revisions {invented[:5]} that did not happen so"
    return "reordered: the events of a revision"
