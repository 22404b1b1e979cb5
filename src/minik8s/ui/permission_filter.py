"""Leaves out of a timeline what a user may not read. Pure."""

import re
from collections.abc import Collection
from typing import NamedTuple

import msgspec

from minik8s.timeline.document import ApiRequest, Timeline, qualified_resource_name

_PATH = re.compile(r"/(?:api/[^/]+|apis/([^/]+/[^/]+))(?:/namespaces/([^/]+))?/([^/]+)")


class ReadableScope(NamedTuple):
    """A resource that a user may read, in one namespace, or everywhere if that is empty."""

    resource: str  # with its group, such as deployments.apps
    namespace: str = ""


def allows_resource(scopes: Collection[ReadableScope], resource: str, namespace: str) -> bool:
    """Whether the user may read objects of a resource in a namespace."""
    return ReadableScope(resource) in scopes or ReadableScope(resource, namespace) in scopes


def allows_request(scopes: Collection[ReadableScope], path: str) -> bool:
    """Whether the user may read what a request is about, according to its path."""
    match = _PATH.match(path)
    return match is not None and allows_resource(
        scopes, qualified_resource_name(match[3], match[1] or "v1"), match[2] or ""
    )


def visible_timeline(timeline: Timeline, scopes: Collection[ReadableScope]) -> Timeline:
    """Return the timeline without the objects that the user may not read, and without requests about them."""
    objects = [each for each in timeline.objects if allows_resource(scopes, each.qualified_resource, each.namespace)]
    object_numbers = {each.id: number for number, each in enumerate(objects)}
    requests: list[ApiRequest] = []
    request_numbers: dict[int | None, int] = {}
    for number, request in enumerate(timeline.requests):
        if request.object in object_numbers or (request.object is None and allows_request(scopes, request.path)):
            request_numbers[number] = len(requests)
            number_of_object = None if request.object is None else object_numbers[request.object]
            requests.append(msgspec.structs.replace(request, object=number_of_object))
    return msgspec.structs.replace(
        timeline,
        objects=[msgspec.structs.replace(each, id=number) for number, each in enumerate(objects)],
        changes=[
            msgspec.structs.replace(each, object=object_numbers[each.object], request=request_numbers.get(each.request))
            for each in timeline.changes
            if each.object in object_numbers
        ],
        requests=requests,
    )
