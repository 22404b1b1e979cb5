"""Finds the request that made each change: in the audit log, or else by the object's managedFields. Pure."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from typing import Any, NamedTuple

import msgspec

from minik8s.api.request import Request
from minik8s.cluster.clients.request_log import LoggedRequest
from minik8s.tools.timeline.document import ApiRequest, ObjectIdentity, TimelineObjectChange, qualified_resource_name
from minik8s.tools.timeline.field_managers import find_writer_entry
from minik8s.tools.timeline.revision_times import parse_time_ms

_FIRST_ERROR_CODE = 400
_CLIENT_CLOSED_CODE = 499  # The client closed the connection, which is how most watches end.


class ChangeAuthor(NamedTuple):
    """The program that changed an object according to its managedFields, and the subresource that it used."""

    name: str
    subresource: str


class _LinkedRequest(NamedTuple):
    """A request of a timeline, and the revisions that it has made."""

    request: ApiRequest
    revisions: tuple[int, ...]


class ChangeAuthorTracker:
    """Finds the author of each change by comparing an object's managedFields with those of its previous version."""

    def __init__(self) -> None:
        self._managed_fields: dict[str, list[Any]] = {}  # by the key of the object

    def next_author(
        self, key: str, document: dict[str, Any] | None, *, is_new: bool = False, follows_gap: bool = False
    ) -> ChangeAuthor | None:
        """Return who made the next version of an object, if its managedFields show it.

        They show it only for a new object, or in comparison with the version directly before. With `follows_gap`, that
        version may have been missed.
        """
        before = self._managed_fields.pop(key, None)
        if document is None:
            return None
        after = document["metadata"].get("managedFields") or []
        self._managed_fields[key] = after

        if is_new:
            before = []
        elif before is None or follows_gap:
            return None
        entry = find_writer_entry(before=before, after=after)
        return ChangeAuthor(entry.get("manager", ""), entry.get("subresource", "")) if entry else None


def has_failed(request: LoggedRequest) -> bool:
    """Whether the response to a request was an error."""
    return request.code >= _FIRST_ERROR_CODE and request.code != _CLIENT_CLOSED_CODE


def qualified_resource(request: LoggedRequest) -> str:
    """Return the resource of a request with its group, and without the subresource."""
    # For example, /apis/apps/v1/deployments has the API version apps/v1.
    api_version = "/".join(request.path.split("/")[2:4]) if request.path.startswith("/apis/") else "v1"
    return qualified_resource_name(request.resource.partition("/")[0], api_version)


def revision_times_ms(requests: Iterable[LoggedRequest]) -> dict[int, float]:
    """Return the time of each revision that a request has made, in milliseconds."""
    return {revision: parse_time_ms(request.ended_at) for request in requests for revision in request.revisions}


def link_requests_to_changes(
    logged: Iterable[LoggedRequest],
    managers: Mapping[int, ChangeAuthor],
    changes: Sequence[TimelineObjectChange],
    objects: Sequence[ObjectIdentity],
) -> tuple[list[ApiRequest], list[TimelineObjectChange]]:
    """Return the requests of a timeline, and its changes with the index of their request.

    These are the requests that made the changes, other writes, and reads that failed. Changes that are not in the audit
    log get a request without a user if `managers` has the manager of their revision.
    """
    linked = _logged_requests_to_show(logged, changes, objects)
    explained_revisions = {revision for _, revisions in linked for revision in revisions}
    for change in changes:
        if change.revision not in explained_revisions and (manager := managers.get(change.revision)):
            request = _request_from_field_manager(change, manager, objects[change.object])
            linked.append(_LinkedRequest(request, (change.revision,)))
            explained_revisions.add(change.revision)
    linked.sort(key=lambda entry: entry.request.at_ms)

    request_indexes = {revision: index for index, entry in enumerate(linked) for revision in entry.revisions}
    linked_changes = [
        msgspec.structs.replace(change, request=request_indexes.get(change.revision)) for change in changes
    ]
    return [entry.request for entry in linked], linked_changes


def _logged_requests_to_show(
    logged: Iterable[LoggedRequest], changes: Sequence[TimelineObjectChange], objects: Sequence[ObjectIdentity]
) -> list[_LinkedRequest]:
    """Return the requests that made the changes, writes that changed nothing, and requests that failed."""
    object_ids_by_revision: defaultdict[int, list[int]] = defaultdict(list)
    for change in changes:
        object_ids_by_revision[change.revision].append(change.object)

    @cache  # Few calls need it, and a live timeline calls this function often, with thousands of objects.
    def object_ids_by_name() -> dict[tuple[str, str, str], int]:
        return {(identity.qualified_resource, identity.namespace, identity.name): identity.id for identity in objects}

    linked = []
    for request in logged:
        changed_ids: list[int] = []
        for revision in request.revisions:
            changed_ids += object_ids_by_revision.get(revision, ())

        object_id: int | None
        if changed_ids:
            object_id = _main_object_id(changed_ids, qualified_resource(request), objects)
        elif not request.revisions and (request.is_write or has_failed(request)) and not _is_of_report(request):
            object_id = object_ids_by_name().get((qualified_resource(request), request.namespace, request.name))
        else:
            continue
        linked.append(_LinkedRequest(_request_from_log(request, object_id), request.revisions))
    return linked


def _is_of_report(request: LoggedRequest) -> bool:
    """Whether minik8s has made a request to explain what happened. It asks for logs that need not exist."""
    return request.user_agent == "minik8s-why" or (request.user_agent, request.resource) == ("minik8s", "pods/log")


def _main_object_id(changed_ids: list[int], resource: str, objects: Sequence[ObjectIdentity]) -> int:
    """Of the objects that a request has changed, return the first of the requested resource, or else the first."""
    for object_id in changed_ids:
        if objects[object_id].qualified_resource == resource:
            return object_id
    return changed_ids[0]


def _request_from_log(request: LoggedRequest, object_id: int | None) -> ApiRequest:
    at_ms = parse_time_ms(request.at)
    return ApiRequest(
        at_ms=at_ms,
        duration_ms=round(parse_time_ms(request.ended_at) - at_ms, 3) if request.ended_at else 0.0,
        user=request.user,
        agent=request.user_agent,
        verb=request.verb,
        path=request.path,
        object=object_id,
        code=request.code,
        fault="lost" if request.is_lost else request.fault,
    )


def _request_from_field_manager(
    change: TimelineObjectChange, manager: ChangeAuthor, identity: ObjectIdentity
) -> ApiRequest:
    group, _, version = identity.api_version.rpartition("/")
    name = "" if change.type == "create" else identity.name
    namespace = "" if identity.resource == "namespaces" else identity.namespace
    request = Request(change.type, group, version, identity.resource, namespace, name, manager.subresource)
    return ApiRequest(
        at_ms=change.at_ms, user="", agent=manager.name, verb=change.type, path=request.path, object=identity.id
    )
