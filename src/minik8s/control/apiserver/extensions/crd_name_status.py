"""Computes the status of a CustomResourceDefinition: its accepted names, NamesAccepted and Established. Pure.

Does the work of the naming and establishing controllers of k8s.io/apiextensions-apiserver in one step. A name belongs
to the definition that has it in status.acceptedNames. `crd_controller` writes the result.
"""

import copy
from collections.abc import Iterable

from minik8s.control.apiserver.resource import Document
from minik8s.control.apiserver.resources.customresourcedefinition import ESTABLISHED, NAMES_ACCEPTED, find_condition

_CONFLICTS = (
    ("plural", "PluralConflict"),
    ("singular", "SingularConflict"),
    ("shortNames", "ShortNamesConflict"),
    ("kind", "KindConflict"),
    ("listKind", "ListKindConflict"),
)
_KINDS = ("kind", "listKind")


def with_naming_status(definition: Document, definitions: Iterable[Document], now: str) -> Document:
    """Returns the definition with its new status. `definitions` are all definitions, and may include this one."""
    status = copy.deepcopy(definition.get("status", {}))
    judged = definition | {"status": status}  # A shallow copy, because schemas are large.
    accepted, conflict = _accepted_names(definition, definitions)
    status["acceptedNames"] = accepted
    if conflict:
        reason, message = conflict
        set_condition(judged, NAMES_ACCEPTED, "False", reason, message, now)
        if find_condition(definition, ESTABLISHED) is None:
            set_condition(judged, ESTABLISHED, "False", "NotAccepted", "not all names are accepted", now)
        return judged
    set_condition(judged, NAMES_ACCEPTED, "True", "NoConflicts", "no conflicts found", now)
    established = find_condition(definition, ESTABLISHED)
    if established is None or established["status"] != "True":
        message = "the initial names have been accepted"
        set_condition(judged, ESTABLISHED, "True", "InitialNamesAccepted", message, now)
    return judged


def set_condition(document: Document, type_: str, status: str, reason: str, message: str, now: str) -> None:
    """Sets a condition in the status. Its lastTransitionTime changes only with its status."""
    status_document = document.setdefault("status", {})
    conditions = status_document["conditions"] = list(status_document.get("conditions") or ())
    updated = {"type": type_, "status": status, "lastTransitionTime": now, "reason": reason, "message": message}
    for index, each in enumerate(conditions):
        if each["type"] == type_:
            if each["status"] == status:
                updated["lastTransitionTime"] = each.get("lastTransitionTime", now)
            conditions[index] = updated
            return
    conditions.append(updated)


def _accepted_names(definition: Document, definitions: Iterable[Document]) -> tuple[Document, tuple[str, str] | None]:
    """Returns the accepted names, and the reason and message if some names were not accepted."""
    spec, name = definition["spec"], definition["metadata"]["name"]
    same_group = [
        each["status"].get("acceptedNames") or {}
        for each in definitions
        if each["metadata"]["name"] != name and each["spec"]["group"] == spec["group"] and "status" in each
    ]
    taken_resources = {text for each in same_group for text in _resource_names(each)}
    taken_kinds = {each[field] for each in same_group for field in _KINDS if each.get(field)}
    requested, had = spec["names"], definition.get("status", {}).get("acceptedNames") or {}
    accepted, conflict = copy.deepcopy(requested), None
    for field, reason in _CONFLICTS:
        taken = taken_kinds if field in _KINDS else taken_resources
        if field == "shortNames":
            mine = [text for text in requested.get(field) or () if text not in (had.get(field) or ())]
        else:
            mine = [requested[field]] if requested.get(field) and requested[field] != had.get(field) else []
        used = [f'"{text}" is already in use' for text in mine if text in taken]
        if used:
            conflict = reason, used[0] if len(used) == 1 else f"[{', '.join(used)}]"
            accepted.pop(field, None)
            if field in had:
                accepted[field] = had[field]
    for field in ("plural", "kind"):
        accepted.setdefault(field, "")
    return accepted, conflict


def _resource_names(names: Document) -> list[str]:
    return [text for text in (names.get("plural"), names.get("singular"), *(names.get("shortNames") or ())) if text]
