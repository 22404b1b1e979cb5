"""Leaves out of a timeline what a user may not read. Pure."""

import re
from collections.abc import Collection
from typing import NamedTuple

import msgspec

from minik8s.tools.timeline.document import ApiRequest, ObjectIdentity, Timeline, qualified_resource_name

# The start of /api/v1/nodes/node-1, or of /apis/apps/v1/namespaces/default/deployments/web
_RESOURCE_PATH = re.compile(
    r"/(?:api/[^/]+|apis/(?P<group_version>[^/]+/[^/]+))(?:/namespaces/(?P<namespace>[^/]+))?/(?P<resource>[^/]+)"
)


class ReadableScope(NamedTuple):
    """A resource that a user may read, in one namespace, or everywhere if that is empty."""

    resource: str  # with its group, such as deployments.apps
    namespace: str = ""


def allows_resource(scopes: Collection[ReadableScope], resource: str, namespace: str) -> bool:
    """Whether the user may read objects of a resource in a namespace."""
    return ReadableScope(resource) in scopes or ReadableScope(resource, namespace) in scopes


def allows_request(scopes: Collection[ReadableScope], path: str) -> bool:
    """Whether the user may read what a request is about, according to its path."""
    match = _RESOURCE_PATH.match(path)
    if match is None:
        return False
    resource = qualified_resource_name(match["resource"], match["group_version"] or "v1")
    return allows_resource(scopes, resource, match["namespace"] or "")


def visible_timeline(timeline: Timeline, scopes: Collection[ReadableScope]) -> Timeline:
    """Return the timeline without the objects that the user may not read, and without requests about them."""
    # Entries refer to each other by their index, so those that remain are numbered again.
    objects: list[ObjectIdentity] = []
    new_object_ids: dict[int | None, int] = {}
    for identity in timeline.objects:
        if allows_resource(scopes, identity.qualified_resource, identity.namespace):
            new_object_ids[identity.id] = len(objects)
            objects.append(msgspec.structs.replace(identity, id=len(objects)))

    requests: list[ApiRequest] = []
    new_request_indexes: dict[int | None, int] = {}
    for index, request in enumerate(timeline.requests):
        if request.object in new_object_ids or (request.object is None and allows_request(scopes, request.path)):
            new_request_indexes[index] = len(requests)
            requests.append(msgspec.structs.replace(request, object=new_object_ids.get(request.object)))

    changes = [
        msgspec.structs.replace(
            change, object=new_object_ids[change.object], request=new_request_indexes.get(change.request)
        )
        for change in timeline.changes
        if change.object in new_object_ids
    ]
    return msgspec.structs.replace(timeline, objects=objects, changes=changes, requests=requests)
