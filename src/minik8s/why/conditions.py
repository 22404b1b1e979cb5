"""Reads the conditions of any object, also of custom resources, whose status can have any form. Pure."""

from typing import Any

from minik8s.why.cluster_objects import display_name
from minik8s.why.diagnosis import DetailsTable

Document = dict[str, Any]
GOOD = (
    *("Ready", "Available", "Synced", "Reconciled", "Succeeded", "Healthy", "Established"),
    *("Accepted", "Programmed", "ResolvedRefs"),
)
"""The types of conditions that are True if an object works."""
_BAD = ("Degraded", "Stalled", "Failed", "Error", "Conflicted", "Denied")


def conditions_of(status: Any) -> list[Document]:
    """Returns the conditions in a status, or in a part of one."""
    conditions = status.get("conditions") if isinstance(status, dict) else None
    return [each for each in conditions if isinstance(each, dict)] if isinstance(conditions, list) else []


def first_failure_text(status: Any) -> str:
    """Returns the first condition that reports a problem, as a text; "" if there is none."""
    for each in conditions_of(status):
        type_, value = each.get("type"), str(each.get("status"))
        if (type_ in GOOD and value == "False") or (type_ in _BAD and value == "True"):
            reason = f" ({each['reason']})" if each.get("reason") else ""
            return f"{type_} is {value}{reason}: {each.get('message') or 'its controller gives no message'}"
    return ""


def is_outdated(status: Any, document: Document) -> bool:
    """Whether a status, or one of its conditions, says that it describes an earlier spec of the object."""
    generation = document["metadata"].get("generation")
    holders = [status, *conditions_of(status)] if isinstance(status, dict) else []
    return any(str(holder.get("observedGeneration") or generation) != str(generation) for holder in holders)


def condition_table(document: Document, status: Any = None, title: str = "") -> DetailsTable:
    """Returns the conditions of an object, or of a part of its status, for the details of an answer."""
    rows = tuple(
        tuple(str(each.get(field) or "-") for field in ("type", "status", "reason", "message"))
        for each in conditions_of(document.get("status") if status is None else status)
    )
    return DetailsTable(
        f"Conditions of {title or display_name(document)}", ("CONDITION", "STATUS", "REASON", "MESSAGE"), rows
    )
