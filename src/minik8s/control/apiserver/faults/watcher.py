"""Injects faults into a watch: it ends early, or its events are delayed or repeated."""

from collections.abc import AsyncIterator, Callable, Sequence

import msgspec
from msgspec.structs import replace

from minik8s.api import errors
from minik8s.api.errors import StatusError
from minik8s.api.fault_injection.fault_files import FaultFile
from minik8s.api.fault_injection.faults import Fault
from minik8s.api.request import Request, WatchEvent
from minik8s.control.apiserver.faults.failures import REFUSALS
from minik8s.control.apiserver.faults.monitor import FaultMonitor
from minik8s.control.apiserver.faults.stale_reads import StaleWatcher
from minik8s.control.apiserver.reads.watch_conversion import VersionConvertingWatcher
from minik8s.control.apiserver.reads.watchers import SendDirectly, Watcher


def last_event_per_object(events: Sequence[WatchEvent]) -> list[WatchEvent]:
    """Returns what a client sees of these events if it only learns the last state of each object."""
    last_events: dict[str, WatchEvent] = {}
    for event in events:
        # Bookmarks are about no object. They share one key, so only the last one stays.
        uid = "" if event.type == "BOOKMARK" else msgspec.json.decode(event.object)["metadata"]["uid"]
        earlier = last_events.pop(uid, None)
        if earlier and earlier.type == "ADDED":
            if event.type == "DELETED":
                continue
            event = replace(event, type="ADDED")
        last_events[uid] = event
    return [*last_events.values()]


class FaultInjectingWatcher:
    """Wraps a Watcher, and applies each fault that hits it from the fault's injection to its end.

    A fault "hits" a watch if it applies to it. `decided` are the faults that were active when the watch was requested,
    and `hits` those of them that hit it. For a later fault, `is_hit` is called once to decide and record that.
    """

    def __init__(
        self,
        watcher: Watcher | VersionConvertingWatcher | StaleWatcher,
        request: Request,
        monitor: FaultMonitor,
        *,
        decided: list[FaultFile],
        hits: list[FaultFile],
        is_hit: Callable[[FaultFile], bool],
    ) -> None:
        self._watcher = watcher
        self._request = request
        self._monitor = monitor
        self._decided = decided
        self._is_hit = is_hit
        self._hits = {file: file.fault.events_before_end for file in hits}
        """The faults that hit the watch, each with the number of events until it ends it; None if it never does."""
        self._ended_by: Fault | None = None
        self.request_progress = watcher.request_progress
        self.end: Callable[[StatusError | None], None] = watcher.end
        monitor.add_listener(self._follow_faults)
        self._follow_faults()

    async def close(self) -> None:
        """Ends the watch at once."""
        self._monitor.remove_listener(self._follow_faults)
        await self._watcher.close()

    def send_directly(self, send: SendDirectly) -> None:
        """As `Watcher.send_directly`, for as long as no fault hits the watch."""

        def send_unless_hit(events: Sequence[WatchEvent]) -> bool:
            self._monitor.refresh_once_per_turn()
            return not self._hits and not self._ended_by and send(events)

        self._watcher.send_directly(send_unless_hit)

    async def batches(self) -> AsyncIterator[list[WatchEvent]]:
        """Yields the available events, several at a time. Raises StatusError, DropConnection."""
        async for events in self._watcher.batches():
            self._monitor.refresh_once_per_turn()
            if self._hits and not self._ended_by:
                await self._delay_events()
            if self._ended_by:
                break
            yield self._distort(events) if self._hits else events

        # The watch is over. If a fault has ended it, that fault decides what the client sees.
        if self._ended_by is None or self._ended_by.refuses_next_watch:
            return
        if self._ended_by.kind == "watch-expired":
            raise errors.expired("too old resource version")
        if refuse := REFUSALS.get(self._ended_by.kind):
            raise refuse(self._request, self._ended_by)

    def _follow_faults(self) -> None:
        """Drops the faults that have ended, and adds the new ones that hit this watch."""
        if self._ended_by:
            return
        active = self._monitor.active
        self._hits = {file: remaining for file, remaining in self._hits.items() if file in active}
        for file in active:
            if file not in self._decided and file.fault.hits_open_watches and self._is_hit(file):
                self._hits[file] = file.fault.events_before_end
        self._decided = active
        self._end_if_due()

    async def _delay_events(self) -> None:
        for file in list(self._hits):
            if file.fault.kind in ("watch-slow", "watch-skipped"):
                await self._monitor.delay(file)

    def _distort(self, events: list[WatchEvent]) -> list[WatchEvent]:
        kinds = {file.fault.kind for file in self._hits}
        if "watch-skipped" in kinds:
            events = last_event_per_object(events)
        if "watch-repeated" in kinds:
            events = _repeat_changes(events)
        return self._cut_to_remaining(events)

    def _cut_to_remaining(self, events: list[WatchEvent]) -> list[WatchEvent]:
        """Returns the events that come before a fault ends the watch, and counts them for each such fault."""
        limits = {file: remaining for file, remaining in self._hits.items() if remaining is not None}
        count_max = min(limits.values(), default=len(events))
        events = events[:count_max]
        for file, remaining in limits.items():
            self._hits[file] = remaining - len(events)
        self._end_if_due()
        return events

    def _end_if_due(self) -> None:
        for file, remaining in self._hits.items():
            if remaining == 0:
                self._ended_by = file.fault
                self._watcher.end(None)  # This wakes `batches`, which drops the events that are still queued.
                return


def _repeat_changes(events: list[WatchEvent]) -> list[WatchEvent]:
    repeated = []
    for event in events:
        repeated += [event] if event.type == "BOOKMARK" else [event, event]
    return repeated
