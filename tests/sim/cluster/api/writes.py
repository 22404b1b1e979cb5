"""The rules for an acknowledged write: the store has it, on the state that it names, and nothing else changes."""

import enum
from collections.abc import Iterator
from typing import Any

from minik8s.api.request import APPLY_PATCH, JSON_PATCH, STRATEGIC_MERGE_PATCH
from tests.sim.cluster.api import admission, reads, widgets
from tests.sim.cluster.api.calls import Call
from tests.sim.cluster.objects import Document, Object, field, is_active, is_ready

_IS_STORED = "an acknowledged write is in the store"
_PRECONDITIONS = "preconditions hold"
_BUDGETS = "budgets hold"
_SUBRESOURCES = ("", "status", "scale", "binding", "finalize")
_GRACE = "metadata.deletionGracePeriodSeconds"
# No default and no admission plugin changes these in an update.
_PLAIN_FIELDS = (
    *("metadata.labels.color", "metadata.annotations.note", "metadata.finalizers", "metadata.ownerReferences"),
    *("data.key", "spec.replicas", "spec.size", "status.message", "status.disruptionsAllowed", "status.readyReplicas"),
)


class _Effect(enum.Enum):
    """What a request says about a field, if it does not set it."""

    UNCHANGED = enum.auto()
    UNKNOWN = enum.auto()


def check_write(call: Call, shown: Document, revision: int) -> None:
    request = call.request
    if call.history.restored_revision > call.since or request.resource.endswith("reviews"):
        return
    if request.verb == "deletecollection":
        _check_collection(call)
    elif request.subresource == "eviction":
        _check_eviction(call)
    elif call.is_dry_run:
        _check_dry_run(call)
    elif request.subresource in _SUBRESOURCES:
        _check_commit(call, shown, revision)


def violates_preconditions(call: Call, obj: Object | None) -> bool:
    """Whether a request names another uid or version. An update that creates an object ignores the version."""
    expected = dict(_preconditions(call))
    if obj is None:
        return bool(expected.get("metadata.uid")) and call.request.verb != "create"
    return any(value and obj[path] != value for path, value in expected.items())


def _preconditions(call: Call) -> Iterator[tuple[str, Any]]:
    request = call.request
    if request.content_type == JSON_PATCH:
        for operation in call.body:
            if operation["path"] in ("/metadata/uid", "/metadata/resourceVersion"):
                yield operation["path"][1:].replace("/", "."), operation["value"]
        return
    place = "preconditions" if request.verb == "delete" else "metadata"
    if request.subresource == "eviction":
        place = "deleteOptions.preconditions"
    for name in ("uid", "resourceVersion"):
        yield f"metadata.{name}", field(call.body, f"{place}.{name}")


def _check_commit(call: Call, shown: Document, revision: int) -> None:
    request = call.request
    name = call.name or shown["metadata"]["name"]
    versions = _versions_around(call, name, revision)
    if not call.expect(versions, _IS_STORED, f"is acknowledged at {revision}, which the store does not show"):
        return
    before, after = versions
    call.expect(not violates_preconditions(call, before), _PRECONDITIONS, f"succeeds on {before}")
    if request.verb == "create" and not request.subresource:
        call.expect(before is None, _PRECONDITIONS, f"replaces {before}")
    if request.subresource == "binding":
        call.expect(after["spec.nodeName"] == call.body["target"]["name"], _IS_STORED, "sets no such node")
        call.expect(not before["spec.nodeName"] and not before.is_deleting, _PRECONDITIONS, f"binds {before}")
    if request.verb == "delete":
        _check_deletion(call, before, after)
    if after is None:
        if request.verb != "delete" and before.finalizers:
            finalizers = _effect(call, "metadata.finalizers")
            call.expect(not finalizers or finalizers is _Effect.UNKNOWN, _IS_STORED, f"removes {before}")
        return
    if request.subresource in ("", "status") and after.kind != "Widget":
        reads.check_content(call, shown, after)
    _check_fields(call, before, after)
    if before is not after and request.verb != "delete" and not request.subresource:
        admission.check_admitted(call, before, after)


def _versions_around(call: Call, name: str, revision: int) -> tuple[Object | None, Object | None] | None:
    """Return the object before and after a write. Two requests that remove the same version may both succeed."""
    request = call.request
    for change in call.history.changes_between(request.resource, max(call.since, revision - 1), revision):
        is_of_object = (change.obj.namespace, change.obj.name) == (request.namespace, name)
        if is_of_object and (change.writer.call is call or change.after is None):
            return change.before, change.after
    unchanged = next((version for version in call.versions(name) if version and version.revision == revision), None)
    return unchanged and (unchanged, unchanged)


def _check_fields(call: Call, before: Object | None, after: Object) -> None:
    for path in _PLAIN_FIELDS:
        effect = _effect(call, path)
        if effect is _Effect.UNCHANGED:
            is_kept = _comparable(after[path]) == _comparable(before and before[path])
            call.expect(is_kept, "a write changes only what it names", f"changes {path}")
        elif effect is not _Effect.UNKNOWN and (before or path != "metadata.finalizers"):
            call.expect(_comparable(after[path]) == _comparable(effect), _IS_STORED, f"leaves {path} at {after[path]}")
    if after.kind == "Widget" and before is not after and not call.request.subresource:
        widgets.check_storage_version(call, after)
        if call.request.verb in ("create", "update"):
            widgets.check_fields(call, after.document, call.body, call.known)


def _effect(call: Call, path: str) -> Any:
    """Return the value that a request gives a field, or an _Effect."""
    request, part = call.request, path.partition(".")[0]
    if request.verb == "delete":
        return _Effect.UNKNOWN if path == "metadata.finalizers" else _Effect.UNCHANGED
    writable = {"": ("metadata", "spec", "data"), "status": ("metadata", "status"), "scale": ("spec",)}
    if request.subresource != "finalize" and part not in writable.get(request.subresource, ()):
        return _Effect.UNCHANGED
    if request.subresource == "scale" and (path == "spec.size") != (request.resource == "widgets"):
        return _Effect.UNCHANGED
    value = _requested_value(call, "spec.replicas" if request.subresource == "scale" else path)
    may_be_ignored = request.subresource == "finalize" or (request.subresource, part) == ("status", "metadata")
    has_default = path == "spec.replicas" and value is None
    return _Effect.UNKNOWN if value is not _Effect.UNCHANGED and (may_be_ignored or has_default) else value


def _requested_value(call: Call, path: str) -> Any:
    content_type = call.request.content_type
    if call.request.verb != "patch":
        return field(call.body, path)
    if content_type == JSON_PATCH:
        return _value_in_json_patch(call.body, path)
    if content_type == APPLY_PATCH:
        value = field(call.body, path)
        return _Effect.UNKNOWN if value is None or isinstance(value, list) else value
    value = call.body
    for name in path.split("."):
        if value is None:
            return None
        if any(key.startswith("$") for key in value):
            return _Effect.UNKNOWN
        if name not in value:
            return _Effect.UNCHANGED
        value = value[name]
    return _Effect.UNKNOWN if isinstance(value, list) and content_type == STRATEGIC_MERGE_PATCH else value


def _value_in_json_patch(operations: list[Document], path: str) -> Any:
    value = _Effect.UNCHANGED
    for operation in operations:
        target = operation["path"][1:].replace("/", ".")
        if operation["op"] == "test":
            continue
        if target == path:
            value = operation.get("value")
        elif path.startswith(f"{target}."):
            value = field(operation.get("value"), path.removeprefix(f"{target}."))
        elif target.startswith(f"{path}."):
            value = _Effect.UNKNOWN
    return value


def _comparable(value: Any) -> Any:
    """Return a value without the differences that normalization makes. Owners count by their uids."""
    if isinstance(value, list):
        value = [entry["uid"] if isinstance(entry, dict) else entry for entry in value]
    return value or None


def _check_deletion(call: Call, before: Object, after: Object | None) -> None:
    rule, grace_s = "a deletion keeps its finalizers and its grace period", call.body.get("gracePeriodSeconds")
    call.expect(after is None or after.is_deleting, _IS_STORED, f"does not mark {before}")
    finalizers, left_s = (after.finalizers, after[_GRACE]) if after else ((), 0)
    if before.is_deleting and before[_GRACE]:
        is_shortened = grace_s is not None and grace_s < before[_GRACE]
        call.expect(left_s <= grace_s if is_shortened else left_s == before[_GRACE], rule, f"leaves {left_s} s")
        return
    wanted = {"Foreground": "foregroundDeletion", "Orphan": "orphan"}.get(call.body.get("propagationPolicy"))
    call.expect(before.is_deleting or wanted in (None, *finalizers), rule, f"does not add the finalizer {wanted}")
    if before.kind == "Pod" and before["spec.nodeName"] and is_active(before):
        expected_s = before["spec.terminationGracePeriodSeconds"] if grace_s is None else grace_s
        call.expect(left_s == expected_s, rule, f"leaves {left_s} s")


def _check_dry_run(call: Call) -> None:
    request, versions = call.request, call.versions() if call.name else [None]
    if request.verb == "create" and not request.subresource:
        call.expect(None in versions, _PRECONDITIONS, "succeeds although the object exists")
    else:
        is_possible = not all(violates_preconditions(call, version) for version in versions)
        call.expect(is_possible, _PRECONDITIONS, "succeeds on another object")


def _check_collection(call: Call) -> None:
    """As upstream, the objects are listed, and then deleted by their names."""
    is_selected = reads.selection_of(call.request)
    for obj in filter(is_selected, call.history.objects_at(call.request.resource, call.since)):
        versions = call.versions(obj.name)
        is_spared = all(is_selected(version) and not version.is_deleting for version in versions)
        call.expect(call.is_dry_run or not is_spared, _IS_STORED, f"leaves {obj}")
    for change in call.changes:
        was_selected = any(map(is_selected, call.versions(change.obj.name)))
        is_meant = was_selected and change.obj.namespace == call.request.namespace
        call.expect(is_meant, "a write changes only what it names", f"deletes {change.obj}")


def _check_eviction(call: Call) -> None:
    """The eviction of a ready pod takes one disruption from a budget that has applied during the whole request."""
    changes, versions = call.changes, call.versions()
    spent = [change for change in changes if change.obj.kind == "PodDisruptionBudget"]
    for change in spent:
        budget, left = change.before, change.after["status.disruptionsAllowed"] or 0
        is_current = (budget["status.observedGeneration"] or 0) >= budget["metadata.generation"]
        is_counted = 0 <= left == (budget["status.disruptionsAllowed"] or 0) - 1
        call.expect(is_current and is_counted, _BUDGETS, f"overdraws {budget}")
    is_gone = any(version is None or version.is_deleting for version in versions)
    call.expect(is_gone or call.is_dry_run, _IS_STORED, "leaves the pod")
    pod = next((change.before for change in changes if change.obj.kind == "Pod" and change.after), None)
    if pod is None:
        return
    call.expect(not violates_preconditions(call, pod), _PRECONDITIONS, f"succeeds on {pod}")
    earlier = versions[: versions.index(pod) + 1]
    is_serving = is_ready(pod) and pod["status.phase"] == "Running"
    if spent or not is_serving or not all(obj and is_active(obj) for obj in earlier):
        return
    for budget in call.history.objects_at("poddisruptionbudgets", call.since):
        budgets = call.history.versions_of("poddisruptionbudgets", pod.namespace, budget.name, call.since)
        call.expect(not all(_protects(version, earlier) for version in budgets), _BUDGETS, f"ignores {budget}")


def _protects(budget: Object | None, pods: list[Object]) -> bool:
    labels = budget and budget["spec.selector.matchLabels"]
    return bool(labels) and all(pod.matches(labels) for pod in pods)
