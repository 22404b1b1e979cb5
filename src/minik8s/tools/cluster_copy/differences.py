"""Compares a running copy with its plan: its nodes, its pods and its budgets. Pure."""

from collections.abc import Callable, Iterable, Iterator

from minik8s.api.core_v1 import NODES, PODS
from minik8s.api.documents import Document, is_ready, is_terminating, node_of
from minik8s.api.policy_v1 import PODDISRUPTIONBUDGETS
from minik8s.tools.cluster_copy.copy_plan import CopyNote, CopyPlan, note_on


def differences(plan: CopyPlan, kind: str, objects: Iterable[Document]) -> Iterator[CopyNote]:
    """Yield a note for each object of a kind in `COMPARED_KINDS` that is not as in the source."""
    planned = {document["metadata"]["uid"]: document for document in plan.of_kind(kind)}
    for document in objects:
        before = planned.pop(document["metadata"]["uid"], None)
        reason = "it is new" if before is None else _COMPARISONS[kind](before, document)
        if reason:
            yield note_on(document | {"kind": kind}, reason)
    yield from (note_on(document, "it was deleted") for document in planned.values())


def _readiness_difference(before: Document, after: Document) -> str:
    if is_ready(before) == is_ready(after):
        return ""
    return "it has become ready" if is_ready(after) else "it is no longer ready"


def _pod_difference(before: Document, after: Document) -> str:
    if node_of(before) != node_of(after):
        return "it was scheduled"
    return "it was deleted" if is_terminating(after) != is_terminating(before) else _readiness_difference(before, after)


def _budget_difference(before: Document, after: Document) -> str:
    planned = before["status"].get("disruptionsAllowed", 0)
    actual = after["status"].get("disruptionsAllowed", 0)
    return f"it allows {actual} evictions instead of {planned}" if actual != planned else ""


_COMPARISONS: dict[str, Callable[[Document, Document], str]] = {
    "Node": _readiness_difference,
    "Pod": _pod_difference,
    "PodDisruptionBudget": _budget_difference,
}
COMPARED_KINDS = {kind.name: kind.path() for kind in (NODES, PODS, PODDISRUPTIONBUDGETS)}
"""The kinds that are compared, each with the path of its list."""
