"""Converts the events of a watch from the storage version to the version that the client requested.

Used by `handler`.
"""

from collections.abc import AsyncIterator, Callable

import msgspec
from msgspec.structs import replace

from minik8s.api.errors import StatusError
from minik8s.api.request import WatchEvent
from minik8s.control.apiserver import version_conversion
from minik8s.control.apiserver.reads.watchers import SelectorMatcher, Watcher
from minik8s.control.apiserver.resource import Resource

_decode = msgspec.json.Decoder().decode


def convert_watch(resource: Resource, watcher: Watcher) -> "Watcher | VersionConvertingWatcher":
    """Returns a watch whose events are in the version of `resource`."""
    is_as_stored = resource.conversion is None and resource.custom is None
    return watcher if is_as_stored else VersionConvertingWatcher(resource, watcher)


def matches_field_selector(resource: Resource, selector: SelectorMatcher, shown: bytes) -> bool:
    """Whether a custom object, as shown in this version, matches a field selector."""
    assert resource.custom
    return selector.matches(resource.custom.fields(_decode(shown)))


class VersionConvertingWatcher:
    """Wraps a Watcher and converts its events to another version of the kind."""

    def __init__(self, resource: Resource, watcher: Watcher) -> None:
        self._resource = resource
        self._watcher = watcher
        self._unselected: set[str] = set()  # uids of objects that the client does not have, or not any more
        self.request_progress = watcher.request_progress
        self.close = watcher.close
        self.end: Callable[[StatusError | None], None] = watcher.end

    async def __aiter__(self) -> AsyncIterator[WatchEvent]:
        async for events in self.batches():
            for event in events:
                yield event

    async def batches(self, size: int = 256) -> AsyncIterator[list[WatchEvent]]:
        """Yields the available events, up to `size` at a time."""
        async for events in self._watcher.batches(size):
            changes = [index for index, event in enumerate(events) if event.type != "BOOKMARK"]
            bodies = await version_conversion.convert_from_stored(
                self._resource, [events[index].object for index in changes]
            )
            shown = list(events)
            for index, body in zip(changes, bodies, strict=True):
                shown[index] = replace(events[index], object=body)
            yield [seen for event in shown if (seen := self._apply_field_selector(event))]

    def _apply_field_selector(self, event: WatchEvent) -> WatchEvent | None:
        """Applies the field selector for a custom kind: an object that stops matching is reported as deleted."""
        selector = self._watcher.selection.shown
        if selector is None or event.type == "BOOKMARK":
            return event
        uid = _decode(event.object)["metadata"].get("uid", "")
        is_unknown = uid in self._unselected
        self._unselected.discard(uid)
        if event.type == "DELETED":
            return None if is_unknown else event
        if matches_field_selector(self._resource, selector, event.object):
            return replace(event, type="ADDED") if is_unknown else event
        self._unselected.add(uid)
        # Whether an object from before the watch was selected is unknown here.
        return None if is_unknown or event.type == "ADDED" else replace(event, type="DELETED")
