"""The rule that a request is refused only for a reason that the store had during the request, whatever a cache says."""

import re

from minik8s.api.errors import StatusError
from minik8s.api.request import APPLY_PATCH
from tests.sim.cluster.api import reads, widgets
from tests.sim.cluster.api.calls import Call
from tests.sim.cluster.api.lifecycle import reserved_values
from tests.sim.cluster.api.writes import violates_preconditions
from tests.sim.cluster.objects import Object

_EXCEEDED = re.compile(r"exceeded quota: (\S+), requested: \S+, used: ([^=]+)=(\w+), limited: [^=]+=(\w+)$")


def check_refusal(call: Call, error: StatusError) -> None:
    if call.request.resource == "widgets" and error.code == 404 and not error.name:
        widgets.check_unknown_path(call)
    call.expect(_has_reason(call, error), "a refusal has a reason in the store", f"is told: {error.message[:160]}")


def _has_reason(call: Call, error: StatusError) -> bool:
    request, history = call.request, call.history
    if error.reason == "NotFound" and (error.kind, error.name) == (request.resource, request.name):
        since = reads.oldest_allowed(call)
        return None in history.versions_of(request.resource, request.namespace, request.name, since)
    if error.reason == "NotFound" and (error.kind, error.name) == ("namespaces", request.namespace):
        return None in history.versions_of("namespaces", "", request.namespace, call.since)
    if "because it is being terminated" in error.message:
        return _was_deleting(history.versions_of("namespaces", "", request.namespace, call.since))
    if "no new finalizers" in error.message:
        return _was_deleting(call.versions())
    if error.reason == "AlreadyExists":
        return request.verb == "create" and (not call.name or any(call.versions()))
    if error.reason == "Conflict" or "metadata.uid" in error.message:
        return request.subresource in ("eviction", "token") or any(
            _conflicts(call, version) for version in call.versions()
        )
    if exceeded := _EXCEEDED.search(error.message):
        name, counted, used, hard = exceeded.groups()
        quotas = filter(None, history.versions_of("resourcequotas", request.namespace, name, call.since))
        return any(_usage(quota, counted) == (used, hard) for quota in quotas)
    if "already allocated" in error.message and request.verb == "create":
        return _was_any_value_taken(call)
    return True


def _was_deleting(versions: list[Object | None]) -> bool:
    return any(version and version.is_deleting for version in versions)


def _conflicts(call: Call, obj: Object | None) -> bool:
    request = call.request
    if request.subresource == "binding" and obj and (obj.is_deleting or obj["spec.nodeName"]):
        return True
    has_other_managers = request.content_type == APPLY_PATCH and "force" not in request.query
    return has_other_managers or violates_preconditions(call, obj)


def _usage(quota: Object, counted: str) -> tuple[str | None, str | None]:
    return (quota["status.used"] or {}).get(counted), (quota["status.hard"] or {}).get(counted)


def _was_any_value_taken(call: Call) -> bool:
    history, taken = call.history, set()
    for resource in ("services", "ipaddresses"):
        later = [change.obj for change in history.changes_between(resource, call.since, history.revision)]
        for obj in (*history.objects_at(resource, call.since), *later):
            taken.update(reserved_values(obj["spec"]) if obj.kind == "Service" else [obj.name])
    return not taken.isdisjoint(reserved_values(call.body["spec"]))
