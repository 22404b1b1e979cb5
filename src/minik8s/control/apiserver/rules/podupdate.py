"""Validation of pod updates: only a few fields of a pod's spec can change."""

from collections.abc import Iterator, Sequence
from copy import copy

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.control.apiserver.bodies.validation_causes import forbidden, invalid, required
from minik8s.control.apiserver.rules.container import default_container, validate_image
from minik8s.control.apiserver.rules.podannotations import validate_annotation_changes
from minik8s.kit.data.json_tree import deep_copy

_ONLY = (
    "pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,"
    "`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing tolerations),"
    "`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)"
)
_INT32_MAX = 2**31 - 1
_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_TERMS = f"spec.affinity.nodeAffinity.{_REQUIRED}.nodeSelectorTerms"


def validate_pod_update(new: Document, old: Document) -> list[Cause]:
    """Returns errors for changes of a pod's annotations and spec."""
    causes = validate_annotation_changes(new, old)
    spec, before = new.get("spec", {}), old.get("spec", {})
    return causes if spec == before else causes + list(_spec_update_errors(spec, before))


def _spec_update_errors(spec: Document, before: Document) -> Iterator[Cause]:
    for part in ("containers", "initContainers"):
        if len(spec.get(part, ())) != len(before.get(part, ())):
            yield forbidden(f"spec.{part}", "pod updates may not add or remove containers")
            return
        for index, container in enumerate(spec.get(part, ())):
            if not container.get("image"):
                yield required(f"spec.{part}[{index}].image")
            yield from validate_image(container, f"spec.{part}[{index}]")
    deadline, old_deadline = spec.get("activeDeadlineSeconds"), before.get("activeDeadlineSeconds")
    path = "spec.activeDeadlineSeconds"
    if deadline is None and old_deadline is not None:
        yield invalid(path, None, "must not update from a positive integer to nil value")
    elif deadline is not None and not 0 <= deadline <= _INT32_MAX:
        yield invalid(path, deadline, f"must be between 0 and {_INT32_MAX}, inclusive")
        return
    elif deadline is not None and old_deadline is not None and deadline > old_deadline:
        yield invalid(path, deadline, "must be less than or equal to previous value")
        return
    yield from _toleration_errors(spec.get("tolerations", ()), before.get("tolerations", ()))
    yield from _scheduling_gate_errors(spec.get("schedulingGates", ()), before.get("schedulingGates", ()))
    if before.get("schedulingGates"):
        yield from _node_placement_change_errors(spec, before)
        spec = _with_old_selector_and_affinity(spec, before)
    fixed = _reset_mutable_fields(spec, before)
    old_fields = _without_dropped_fields(before)
    if changed := sorted(key for key in fixed.keys() | old_fields.keys() if fixed.get(key) != old_fields.get(key)):
        # Upstream shows a diff here; the names of the changed fields are shorter.
        yield forbidden("spec", f"{_ONLY}\nchanged: {', '.join(f'spec.{key}' for key in changed)}")


def _without_dropped_fields(before: Document) -> Document:
    """Returns the old spec without fields that every write removes; it may have been stored by an older release."""
    before = deep_copy(before)
    before.pop("schedulingGroup", None)
    for part in ("initContainers", "containers", "ephemeralContainers"):
        for container in before.get(part, ()):
            default_container(container)
    return before


def _node_placement_change_errors(spec: Document, before: Document) -> Iterator[Cause]:
    """Returns errors for changes of node selector and affinity. While a pod is gated, they may become stricter."""
    selector, old_selector = spec.get("nodeSelector", {}), before.get("nodeSelector", {})
    if not old_selector.items() <= selector.items():
        why = "only additions to spec.nodeSelector are allowed (no mutations or deletions)"
        yield invalid("spec.nodeSelector", selector, why)
    terms, old_terms = _node_selector_terms(spec), _node_selector_terms(before)
    if old_terms and len(terms) != len(old_terms):
        yield invalid(_TERMS, terms, "no additions/deletions to non-empty NodeSelectorTerms list are allowed")
    elif old_terms:
        for index, (term, old) in enumerate(zip(terms, old_terms, strict=True)):
            if not _has_only_additions(term, old):
                why = "only additions are allowed (no mutations or deletions)"
                yield invalid(f"{_TERMS}[{index}]", term, why)


def _has_only_additions(term: Document, old: Document) -> bool:
    parts = [(term.get(part, []), old.get(part, [])) for part in ("matchExpressions", "matchFields")]
    if not any(before for _, before in parts):
        return not any(now for now, _ in parts)  # An empty term matches nothing, and must stay empty.
    return all(now[: len(before)] == before for now, before in parts)


def _node_selector_terms(spec: Document) -> Sequence[Document]:
    required_terms = spec.get("affinity", {}).get("nodeAffinity", {}).get(_REQUIRED, {})
    terms: Sequence[Document] = required_terms.get("nodeSelectorTerms", [])
    return terms


def _with_old_selector_and_affinity(spec: Document, before: Document) -> Document:
    """Returns the spec with the nodeSelector and node affinity of the old one."""
    fixed = {key: value for key, value in spec.items() if key not in ("nodeSelector", "affinity")}
    affinity = {key: value for key, value in spec.get("affinity", {}).items() if key != "nodeAffinity"}
    old_affinity = before.get("affinity", {})
    if "nodeAffinity" in old_affinity:
        affinity["nodeAffinity"] = old_affinity["nodeAffinity"]
    if affinity or "affinity" in before:
        fixed["affinity"] = affinity
    return fixed | ({"nodeSelector": before["nodeSelector"]} if "nodeSelector" in before else {})


def _reset_mutable_fields(spec: Document, before: Document) -> Document:
    """Returns the spec with all mutable fields set to their old values."""
    spec = copy(spec)
    for part in ("containers", "initContainers"):
        pairs = zip(spec.get(part, ()), before.get(part, ()), strict=True)
        if part in before:
            spec[part] = [container | {"image": was.get("image", "")} for container, was in pairs]
    for part in ("activeDeadlineSeconds", "tolerations", "schedulingGates"):
        spec.pop(part, None)
        if part in before:
            spec[part] = before[part]
    if before.get("terminationGracePeriodSeconds", 0) < 0 and spec.get("terminationGracePeriodSeconds") == 1:
        spec["terminationGracePeriodSeconds"] = before["terminationGracePeriodSeconds"]
    return spec


def _toleration_errors(new: Sequence[Document], old: Sequence[Document]) -> Iterator[Cause]:
    if not {_toleration_without_seconds(item) for item in old} <= {_toleration_without_seconds(item) for item in new}:
        yield forbidden("spec.tolerations", "existing toleration can not be modified except its tolerationSeconds")


def _toleration_without_seconds(toleration: Document) -> frozenset[tuple[str, str]]:
    return frozenset((key, value) for key, value in toleration.items() if key != "tolerationSeconds")


def _scheduling_gate_errors(new: Sequence[Document], old: Sequence[Document]) -> Iterator[Cause]:
    old_names = {gate.get("name") for gate in old}
    for index, gate in enumerate(new):
        if (name := gate.get("name", "")) not in old_names:
            why = f"only deletion is allowed, but found new scheduling gate '{name}'"
            yield forbidden(f"spec.schedulingGates[{index}].name", why)
