"""The rules for gets, lists and watches: they show the store as it was, and no older than the client has allowed."""

from collections import deque
from collections.abc import Callable
from functools import cache

import msgspec

from minik8s.api.request import Request, WatchEvent
from tests.sim.cluster.api import widgets
from tests.sim.cluster.api.calls import Call
from tests.sim.cluster.history import USER, Change
from tests.sim.cluster.objects import Document, Object

_NOT_STALE = "a read is not stale"
_SHOWS_STORE = "a response shows the store"
_NO_GAP = "a watch has no gap and no repeat"

Selection = Callable[[Object | None], bool]


def check_get(call: Call, shown: Document) -> None:
    request = call.request
    versions = call.history.versions_of(request.resource, request.namespace, request.name, oldest_allowed(call))
    revision = int(shown["metadata"]["resourceVersion"])
    stored = next((version for version in versions if version and version.revision == revision), None)
    if call.expect(stored, _NOT_STALE, f"gets the version {revision}") and not request.subresource:
        check_content(call, shown, stored)


def check_list(call: Call, shown: Document) -> None:
    query, revision = call.request.query, int(shown["metadata"]["resourceVersion"])
    last_key = ""
    if token := query.get("continue"):
        first_revision, last_key = call.world.continue_tokens[token, selection_of(call.request)]
        call.expect(revision == first_revision, _SHOWS_STORE, f"continues a list of {first_revision} at {revision}")
    elif query.get("resourceVersionMatch") == "Exact":
        call.expect(revision == oldest_allowed(call), _SHOWS_STORE, f"gets the revision {revision}")
    else:
        call.expect(revision >= oldest_allowed(call), _NOT_STALE, f"gets the revision {revision}, not {call.since}")
    stored = [obj for obj in _selected_at(call, revision) if key_of(obj) > last_key]
    items = shown["items"]
    if token := shown["metadata"].get("continue"):
        left = shown["metadata"].get("remainingItemCount")
        call.expect(left in (None, len(stored) - len(items)), _SHOWS_STORE, f"is told that {left} objects remain")
        stored = stored[: len(items)]
        last_key = key_of(stored[-1]) if stored else last_key
        call.world.continue_tokens[token, selection_of(call.request)] = revision, last_key
    _check_items(call, items, stored)


def oldest_allowed(call: Call) -> int:
    return int(call.request.query.get("resourceVersion") or call.since)


def check_content(call: Call, shown: Document, stored: Object, since: float | None = None) -> None:
    """The object is as stored. Of a custom one, the server shows the fields of a definition since a revision."""
    if shown == stored.document and stored.kind != "Widget":
        return
    request = call.request
    is_custom = call.history.changes_of("CustomResourceDefinition", f"{request.resource}.{request.group}")
    is_converted = is_custom or shown["apiVersion"] != stored["apiVersion"]
    is_same = is_converted and shown["metadata"] == stored["metadata"]
    call.expect(is_same, _SHOWS_STORE, f"gets {stored} with another content")
    if stored.kind == "Widget":
        call.expect(shown["apiVersion"].endswith(request.version), _SHOWS_STORE, f"gets {shown['apiVersion']}")
        widgets.check_fields(call, shown, stored.document, call.known if since is None else since)


class ExpectedEvents:
    """The events that a watch owes. It begins at a revision, or with the initial events and their bookmark."""

    def __init__(self, call: Call) -> None:
        self._call, self._is_selected = call, selection_of(call.request)
        self._initial: list[Document] | None = [] if "sendInitialEvents" in call.request.query else None
        self._revision = oldest_allowed(call)
        self._owed: deque[tuple[str, Change]] = deque()  # up to `_revision`

    def check(self, event: WatchEvent) -> None:
        if self._initial is not None:
            self._check_initial(event)
            return
        call, got = self._call, (event.type, event.revision)
        for change in call.history.changes_between(call.request.resource, self._revision, event.revision):
            if type_ := self._type_of_event(change):
                self._owed.append((type_, change))
        is_in_order, self._revision = event.revision >= self._revision, event.revision
        type_, change = self._owed.popleft() if self._owed else ("BOOKMARK", None)
        owed = (type_, change.revision if change else event.revision)
        if got != owed or not is_in_order:
            expected = f"{type_} of {change.obj} at {change.revision}" if change else "nothing"
            details = f"{call} gets {event.type} at {event.revision}, and is owed {expected}"
            call.world.fail(_NO_GAP, details, *([change.obj] if change else []))
        elif change and (call.host == USER or change.obj.kind == "Widget"):  # Decoding all events would be slow.
            stored = _last_state(change) if type_ == "DELETED" else change.after
            check_content(call, msgspec.json.decode(event.object), stored, max(call.known, change.revision - 1))

    def _check_initial(self, event: WatchEvent) -> None:
        if event.type == "ADDED":
            self._initial.append(msgspec.json.decode(event.object))
            return
        call = self._call
        call.expect(event.type == "BOOKMARK", _NO_GAP, f"gets {event.type} among its initial events")
        call.expect(event.revision >= self._revision, _NOT_STALE, f"begins at the revision {event.revision}")
        _check_items(call, self._initial, _selected_at(call, event.revision))
        self._initial, self._revision = None, event.revision

    def _type_of_event(self, change: Change) -> str:
        if self._is_selected(change.after):
            return "MODIFIED" if self._is_selected(change.before) else "ADDED"
        return "DELETED" if self._is_selected(change.before) else ""


def _last_state(change: Change) -> Object:
    """Return the object of a DELETED event: the version before the change, with the revision of the change."""
    metadata = change.before["metadata"] | {"resourceVersion": str(change.revision)}
    return Object(change.before.document | {"metadata": metadata}, change.revision)


def key_of(obj: Object) -> str:
    return f"{obj.namespace}/{obj.name}" if obj.namespace else obj.name


def selection_of(request: Request) -> Selection:
    return selection(request.namespace, request.query.get("labelSelector", ""), request.query.get("fieldSelector", ""))


@cache
def selection(namespace: str, labels: str, fields: str) -> Selection:
    """Return the test for a namespace and two selectors, whose terms are `a=b`, `a!=b` or `a`."""
    label_terms = [term.partition("=") for term in labels.split(",") if term]
    field_terms = [term.partition("=") for term in fields.split(",") if term]

    def is_selected(obj: Object | None) -> bool:
        if obj is None or namespace not in ("", obj.namespace):
            return False
        return all(_holds(obj.labels.get, *term) for term in label_terms) and all(
            _holds(lambda path: obj[path] or "", *term) for term in field_terms
        )

    return is_selected


def _holds(read: Callable[[str], str | None], name: str, sign: str, value: str) -> bool:
    if not sign:
        return read(name) is not None
    return (read(name.rstrip("!")) == value) != name.endswith("!")


def _selected_at(call: Call, revision: int) -> list[Object]:
    stored = call.history.objects_at(call.request.resource, revision)
    return sorted(filter(selection_of(call.request), stored), key=key_of)


def _check_items(call: Call, items: list[Document], stored: list[Object]) -> None:
    got = [f"{item['metadata']['name']}@{item['metadata']['resourceVersion']}" for item in items]
    expected = [f"{obj.name}@{obj.revision}" for obj in stored]
    if got != expected:
        call.world.fail(_SHOWS_STORE, f"{call} gets {got}, and the store had {expected}", *stored)
        return
    for item, obj in zip(items, stored, strict=True):
        check_content(call, item, obj)
