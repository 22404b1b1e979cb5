"""Serves reads from an earlier revision of the store, as an API server does that lags behind it."""

from collections.abc import AsyncIterator, Callable

import msgspec
from msgspec.structs import replace

from minik8s.api import errors
from minik8s.api.errors import StatusError
from minik8s.api.fault_injection.faults import Fault
from minik8s.api.request import Request, Response, WatchEvent
from minik8s.control.apiserver.handler import UserRequestHandler
from minik8s.control.apiserver.reads.reader import INITIAL_EVENTS_END
from minik8s.control.apiserver.reads.watch_conversion import VersionConvertingWatcher
from minik8s.control.apiserver.reads.watchers import Watcher, bookmark_event
from minik8s.control.apiserver.request.options import is_true

_NOT_FOR_LISTS = ("allowWatchBookmarks", "sendInitialEvents", "timeoutSeconds", "watch")
_INITIAL = ("sendInitialEvents", "resourceVersionMatch")


class _RawListItems(msgspec.Struct):
    """The objects of a list, each as JSON."""

    kind: str
    apiVersion: str
    items: list[msgspec.Raw]


async def serve_stale_read(handler: UserRequestHandler, request: Request, fault: Fault) -> Response:
    """Returns the response to a get or list at the revision of the fault. Raises StatusError."""
    if request.verb == "list":
        return await handler.call(_request_at_fault_revision(request, fault))
    await handler.authorize_and_resolve(request)  # Raises StatusError if the user may not read the object.
    listed = _decode_list_items(
        (await handler.call(replace(_request_at_fault_revision(request, fault), verb="list"))).body
    )
    if not listed.items:
        raise errors.not_found(request.resource, request.group, request.name)
    kind = {"kind": listed.kind.removesuffix("List"), "apiVersion": listed.apiVersion}
    return Response(msgspec.json.encode(kind | msgspec.json.decode(listed.items[0])), fault.revision)


async def open_stale_watch(handler: UserRequestHandler, request: Request, fault: Fault) -> "StaleWatcher":
    """Opens a watch that begins with the objects at the revision of the fault. Raises StatusError."""
    query = {name: value for name, value in request.query.items() if name not in _NOT_FOR_LISTS}
    listed = _decode_list_items(
        (await handler.call(replace(_request_at_fault_revision(request, fault, query), verb="list"))).body
    )
    kind = listed.kind.removesuffix("List")
    initial = [WatchEvent("ADDED", bytes(item), fault.revision) for item in listed.items]
    if is_true(request.query, "allowWatchBookmarks"):
        initial.append(bookmark_event(kind, listed.apiVersion, fault.revision, INITIAL_EVENTS_END))
    later = {name: value for name, value in request.query.items() if name not in _INITIAL}
    later["resourceVersion"] = str(fault.revision)
    return StaleWatcher(initial, await handler.watch(replace(request, query=later)))


class StaleWatcher:
    """A watch that delivers old objects first, and then all changes since."""

    def __init__(self, initial: list[WatchEvent], watcher: Watcher | VersionConvertingWatcher) -> None:
        self._initial = initial
        self._watcher = watcher
        self.close = watcher.close
        self.request_progress = watcher.request_progress
        self.end: Callable[[StatusError | None], None] = watcher.end

    async def batches(self) -> AsyncIterator[list[WatchEvent]]:
        """Yields the available events, several at a time. Raises StatusError Expired."""
        yield self._initial
        async for events in self._watcher.batches():
            yield events


def _request_at_fault_revision(request: Request, fault: Fault, query: dict[str, str] | None = None) -> Request:
    exact = {"resourceVersion": str(fault.revision), "resourceVersionMatch": "Exact"}
    return replace(request, query={**(request.query if query is None else query), **exact})


def _decode_list_items(body: bytes) -> _RawListItems:
    return msgspec.json.decode(body, type=_RawListItems)
