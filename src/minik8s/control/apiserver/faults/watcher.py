"""Injects faults into a watch: it ends early, or its events are delayed or repeated."""

from asyncio import sleep
from collections.abc import AsyncIterator, Sequence

import msgspec
from msgspec.structs import replace

from minik8s.api import errors
from minik8s.api.fault_injection.faults import Fault
from minik8s.api.request import WatchEvent
from minik8s.control.apiserver.faults.stale_reads import StaleWatcher
from minik8s.control.apiserver.reads.watch_conversion import VersionConvertingWatcher
from minik8s.control.apiserver.reads.watchers import Watcher


def last_event_per_object(events: Sequence[WatchEvent]) -> list[WatchEvent]:
    """Returns what a client sees of these events if it only learns the last state of each object."""
    seen: dict[str, WatchEvent] = {}
    for event in events:
        uid = "" if event.type == "BOOKMARK" else msgspec.json.decode(event.object)["metadata"]["uid"]
        before = seen.pop(uid, None)
        if before and before.type == "ADDED":
            if event.type == "DELETED":
                continue
            event = replace(event, type="ADDED")
        seen[uid] = event
    return [*seen.values()]


class FaultInjectingWatcher:
    """Wraps a Watcher and injects faults into its events."""

    def __init__(self, watcher: Watcher | VersionConvertingWatcher | StaleWatcher, faults: Sequence[Fault]) -> None:
        self._watcher = watcher
        self._delay_s = sum(fault.delay_s for fault in faults if fault.kind in ("watch-slow", "watch-skipped"))
        self._skips = any(fault.kind == "watch-skipped" for fault in faults)
        self._copies = 2 if any(fault.kind == "watch-repeated" for fault in faults) else 1
        ends = [fault for fault in faults if fault.kind in ("watch-ended", "watch-expired")]
        self._end = min(ends, key=lambda fault: fault.events, default=None)
        self.close = watcher.close

    async def batches(self) -> AsyncIterator[list[WatchEvent]]:
        """Yields the available events, several at a time. Raises StatusError Expired."""
        left = self._end.events if self._end else None
        if left != 0:
            async for events in self._watcher.batches():
                if self._delay_s:
                    await sleep(self._delay_s)
                if self._skips:
                    events = last_event_per_object(events)
                changes = [event for event in events for _ in range(1 if event.type == "BOOKMARK" else self._copies)]
                yield changes[:left]
                if left is not None:
                    left -= len(changes[:left])
                    if left == 0:
                        break
        if self._end and self._end.kind == "watch-expired":
            raise errors.expired("too old resource version")
