"""Derives what a request of the REST API asks for from its method and path. Pure; called by `http`.

/api/v1/…                 the core group        /apis/GROUP/VERSION/…     every other group
…/namespaces/NS/RESOURCE/NAME/SUBRESOURCE       …/RESOURCE/NAME/SUBRESOURCE for cluster-scoped resources
…/watch/…                 the older form of ?watch=true

As upstream's RequestInfo, every path below a group version belongs to a resource, whether or not it is served here. An
aggregated API server reads the path by the same rules, so it serves what was authorized.
"""

from collections.abc import Callable, Mapping

import msgspec
from msgspec.structs import replace

from minik8s.api import errors
from minik8s.api.errors import StatusError
from minik8s.api.request import JSON, Request
from minik8s.control.apiserver.request.authorization import Attributes, attributes_from_request
from minik8s.control.apiserver.request.users import ANONYMOUS
from minik8s.control.apiserver.resources import is_builtin_group

_VERBS = {"GET": "get", "HEAD": "get", "POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}
_VERBS_IN_PATHS = ("watch", "proxy")
# Subresources of namespaces: /namespaces/NS/status is not a resource in the namespace.
_NAMESPACE_SUBRESOURCES = frozenset({"status", "finalize"})


class RequestInfo(msgspec.Struct, frozen=True):
    """What a request asks for. Impersonation, limits, audit and authorization all use these attributes."""

    attributes: Attributes  # with the anonymous user
    request: Request | None = None  # without its body; None for a non-resource path
    # Makes the error for a method or path that only an aggregated API server could serve.
    unserved: Callable[[], StatusError] | None = None


def request_info(method: str, path: str, query: Mapping[str, str]) -> RequestInfo:
    """Returns what a request asks for."""
    api_path = _split_api_path(path)
    if api_path is None:
        return RequestInfo(Attributes(ANONYMOUS, method.lower(), path=path))
    group, version, segments = api_path
    path_verb = segments.pop(0) if segments[0] in _VERBS_IN_PATHS else ""
    namespace = ""
    if len(segments) > 2 and segments[0] == "namespaces" and segments[2] not in _NAMESPACE_SUBRESOURCES:
        namespace, segments = segments[1], segments[2:]
    resource, name, subresource = (*segments, "", "", "")[:3]
    if path_verb == "proxy":
        subresource = ""
    verb = path_verb or _VERBS.get(method, "")  # As upstream: other methods need a rule for all verbs.
    request = Request(verb, group, version, resource, namespace, name, subresource, query, b"", JSON)
    if verb == "get" and not name:
        request = replace(request, verb="watch" if request.options.watch else "list")
    elif verb == "delete" and not name:
        request = replace(request, verb="deletecollection")
    # As upstream, selectors do not count for authorization if the verb is in the path.
    attributes = attributes_from_request(ANONYMOUS, replace(request, query={}) if path_verb else request)
    return RequestInfo(attributes, request, _unserved_error(method, path_verb, segments))


def parse(method: str, path: str, query: Mapping[str, str]) -> Request | None:
    """Returns the Request for a method and path, without its body; None if the path does not belong to a resource."""
    return request_info(method, path, query).request


def group_version(path: str) -> str | None:
    """Returns the group and version of a path, as `v1` or `apps/v1`, or None."""
    segments = path.strip("/").split("/")
    if segments[0] == "api" and len(segments) > 1:
        return segments[1]
    return "/".join(segments[1:3]) if segments[0] == "apis" and len(segments) > 2 else None


def is_builtin_group_path(path: str) -> bool:
    """Whether a path is in a built-in API group, for which a 404 response is a Status document."""
    segments = path.strip("/").split("/")
    return len(segments) > 1 and (segments[0] == "api" or (segments[0] == "apis" and is_builtin_group(segments[1])))


def _unserved_error(method: str, path_verb: str, segments: list[str]) -> Callable[[], StatusError] | None:
    """Returns what makes the error, if no built-in or custom resource has such a route. `steps` begin with its name."""
    if path_verb:
        if path_verb == "proxy" or len(segments) > 2:
            return errors.unknown_path
        return None if _VERBS.get(method) == "get" else errors.method_not_allowed
    is_proxy = len(segments) > 2 and segments[2] == "proxy"  # After `proxy` follows the path for the backend.
    if len(segments) > 3 and not is_proxy:
        return errors.unknown_path
    return None if method in _VERBS or (is_proxy and method == "OPTIONS") else errors.method_not_allowed


def _split_api_path(path: str) -> tuple[str, str, list[str]] | None:
    """Returns the group, the version and the remaining path segments (at least one), or None."""
    segments = path.strip("/").split("/")
    if len(segments) > 2 and segments[0] == "api":
        return "", segments[1], segments[2:]
    if len(segments) > 3 and segments[0] == "apis":
        return segments[1], segments[2], segments[3:]
    return None
