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
from minik8s.api.request import Request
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


class _ResourcePath(msgspec.Struct):
    """The parts of a path below a group version."""

    group: str
    version: str
    verb: str = ""  # `watch` or `proxy`, in the older form of these requests
    namespace: str = ""
    resource: str = ""
    name: str = ""
    subresource: str = ""
    has_more_segments: bool = False


def request_info(method: str, path: str, query: Mapping[str, str]) -> RequestInfo:
    """Returns what a request asks for."""
    parts = _parse_resource_path(path)
    if parts is None:
        return RequestInfo(Attributes(ANONYMOUS, method.lower(), path=path))
    verb = parts.verb or _VERBS.get(method, "")  # As upstream: other methods need a rule for all verbs.
    subresource = "" if parts.verb == "proxy" else parts.subresource
    request = Request(
        verb,
        parts.group,
        parts.version,
        parts.resource,
        namespace=parts.namespace,
        name=parts.name,
        subresource=subresource,
        query=query,
    )
    if verb == "get" and not parts.name:
        request = replace(request, verb="watch" if request.options.watch else "list")
    elif verb == "delete" and not parts.name:
        request = replace(request, verb="deletecollection")
    # As upstream, selectors do not count for authorization if the verb is in the path.
    to_authorize = replace(request, query={}) if parts.verb else request
    attributes = attributes_from_request(ANONYMOUS, to_authorize)
    return RequestInfo(attributes, request, _unserved_error(method, parts))


def group_version(path: str) -> str | None:
    """Returns the group and version of a path, as `v1` or `apps/v1`, or None."""
    match _segments(path):
        case ["api", version, *_]:
            return version
        case ["apis", group, version, *_]:
            return f"{group}/{version}"
    return None


def is_builtin_group_path(path: str) -> bool:
    """Whether a path is in a built-in API group, for which a 404 response is a Status document."""
    match _segments(path):
        case ["api", _, *_]:
            return True
        case ["apis", group, *_]:
            return is_builtin_group(group)
    return False


def _parse_resource_path(path: str) -> _ResourcePath | None:
    """Returns None if the path does not belong to a resource."""
    match _segments(path):
        case ["api", version, *rest] if rest:
            parts = _ResourcePath("", version)
        case ["apis", group, version, *rest] if rest:
            parts = _ResourcePath(group, version)
        case _:
            return None
    if rest[0] in _VERBS_IN_PATHS:
        parts.verb = rest.pop(0)
    match rest:
        case ["namespaces", namespace, resource, *_] if resource not in _NAMESPACE_SUBRESOURCES:
            parts.namespace = namespace
            rest = rest[2:]
    remaining = iter(rest)
    parts.resource = next(remaining, "")
    parts.name = next(remaining, "")
    parts.subresource = next(remaining, "")
    parts.has_more_segments = next(remaining, None) is not None
    return parts


def _unserved_error(method: str, parts: _ResourcePath) -> Callable[[], StatusError] | None:
    """Returns what makes the error, if no built-in or custom resource has such a route."""
    if parts.verb:
        if parts.verb == "proxy" or parts.subresource or parts.has_more_segments:
            return errors.unknown_path
        return None if _VERBS.get(method) == "get" else errors.method_not_allowed
    is_proxy = parts.subresource == "proxy"  # After `proxy` follows the path for the backend.
    if parts.has_more_segments and not is_proxy:
        return errors.unknown_path
    if method in _VERBS or (is_proxy and method == "OPTIONS"):
        return None
    return errors.method_not_allowed


def _segments(path: str) -> list[str]:
    return path.strip("/").split("/")
