"""Parses paths of the REST API into Requests. Pure; called by `http`.

/api/v1/…                 the core group        /apis/GROUP/VERSION/…     every other group
…/namespaces/NS/RESOURCE/NAME/SUBRESOURCE       …/RESOURCE/NAME/SUBRESOURCE for cluster-scoped resources
…/watch/…                 the older form of ?watch=true
"""

from collections.abc import Mapping

from minik8s.api import errors
from minik8s.api.request import JSON, Request
from minik8s.control.apiserver.reads.list_options import parse_boolean_parameter
from minik8s.control.apiserver.resources import is_builtin_group

_VERBS = {"GET": "get", "HEAD": "get", "POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}
# Subresources of namespaces: /namespaces/NS/status is not a resource in the namespace.
_NAMESPACE_SUBRESOURCES = frozenset({"status", "finalize"})


def parse(method: str, path: str, query: Mapping[str, str]) -> Request | None:
    """Returns the Request for a method and path, without its body; None if the path does not belong to a resource.

    Raises StatusError MethodNotAllowed for unsupported methods.
    """
    place = _split_api_path(path)
    if place is None:
        return None
    group, version, steps = place
    is_watch = "watch" in query and parse_boolean_parameter(query["watch"])
    is_old = steps[0] == "watch"
    if is_old:
        is_watch, steps = True, steps[1:]
        if not steps:
            return None
    namespace = ""
    if steps[0] == "namespaces" and len(steps) > 2 and steps[2] not in _NAMESPACE_SUBRESOURCES:
        namespace, steps = steps[1], steps[2:]
    resource, name, *rest = [*steps, ""] if len(steps) == 1 else steps
    subresource = rest[0] if rest else ""
    if len(rest) > 1 and subresource != "proxy":  # After `proxy` follows the path for the backend.
        return None
    if method not in _VERBS and not (method == "OPTIONS" and subresource == "proxy"):
        raise errors.method_not_allowed()
    # As upstream: for a single object, the `watch` parameter is ignored; only /watch/ works.
    verb = _request_verb(method, name, is_watch=is_watch and (is_old or not name) and not subresource)
    return Request(verb, group, version, resource, namespace, name, subresource, query, b"", JSON)


def group_version(path: str) -> str | None:
    """Returns the group and version of a path, as `v1` or `apps/v1`, or None."""
    steps = path.strip("/").split("/")
    if steps[0] == "api" and len(steps) > 1:
        return steps[1]
    return "/".join(steps[1:3]) if steps[0] == "apis" and len(steps) > 2 else None


def is_builtin_group_path(path: str) -> bool:
    """Whether a path is in a built-in API group, for which a 404 response is a Status document."""
    steps = path.strip("/").split("/")
    return len(steps) > 1 and (steps[0] == "api" or (steps[0] == "apis" and is_builtin_group(steps[1])))


def _request_verb(method: str, name: str, *, is_watch: bool) -> str:
    verb = _VERBS.get(method, "")  # As upstream: OPTIONS has no verb, so only users with all permissions may use it.
    if verb == "get":
        return "watch" if is_watch else ("get" if name else "list")
    return "deletecollection" if verb == "delete" and not name else verb


def _split_api_path(path: str) -> tuple[str, str, list[str]] | None:
    """Returns the group, the version and the remaining path segments (at least one), or None."""
    steps = [step for step in path.split("/") if step]
    if len(steps) > 2 and steps[0] == "api":
        return "", steps[1], steps[2:]
    if len(steps) > 3 and steps[0] == "apis":
        return steps[1], steps[2], steps[3:]
    return None
