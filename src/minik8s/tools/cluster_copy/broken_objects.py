"""Lists what was unhealthy or unfinished in the source, by the status that its own controllers had written. Pure.

Each function in `_PROBLEMS` describes the problem of an object, or returns "" if it has none.
"""

from collections.abc import Callable, Iterator

from minik8s.api.documents import (
    Document,
    has_ended,
    is_condition_true,
    is_ready,
    is_terminating,
    node_of,
    phase_of,
)
from minik8s.tools.cluster_copy.copy_plan import CopyNote, note_on
from minik8s.tools.cluster_copy.draft import CopyDraft

_ROLLOUT = "a rollout is under way"
_UNAVAILABLE = "not all of its pods are ready"


def broken_objects(draft: CopyDraft) -> Iterator[CopyNote]:
    """Yield a note for each object with a problem."""
    for kind, find_problem in _PROBLEMS.items():
        for document in draft.of_kind(kind):
            is_stuck = is_terminating(document) and (kind == "Namespace" or document["metadata"].get("finalizers"))
            problem = "its deletion is not finished" if is_stuck else find_problem(document)
            if problem:
                yield note_on(document, problem)


def _node_problem(node: Document) -> str:
    if not is_ready(node):
        return "it is not ready"
    for pressure in ("MemoryPressure", "DiskPressure", "PIDPressure"):
        if is_condition_true(node, pressure):
            return f"it has {pressure}"
    return "it is cordoned" if node["spec"].get("unschedulable") else ""


def _pod_problem(pod: Document) -> str:
    if has_ended(pod) or is_terminating(pod) or is_ready(pod):
        return ""
    if not node_of(pod):
        return "it is not scheduled"
    statuses = [*pod["status"].get("initContainerStatuses", ()), *pod["status"].get("containerStatuses", ())]
    for status in statuses:
        reason = status.get("state", {}).get("waiting", {}).get("reason")
        if reason and reason.isalnum():
            return f"it is not ready: {reason}"
    return "it is not ready"


def _replicas_problem(workload: Document) -> str:
    spec = workload["spec"]
    status = workload["status"]
    is_rollout_held = spec.get("paused") or _is_rolled_out_by_hand(workload)
    if not is_rollout_held and status.get("updatedReplicas", 0) < status.get("replicas", 0):
        return _ROLLOUT
    return _UNAVAILABLE if status.get("readyReplicas", 0) < spec.get("replicas", 1) else ""


def _daemonset_problem(daemonset: Document) -> str:
    status = daemonset["status"]
    is_outdated = status.get("updatedNumberScheduled", 0) < status.get("currentNumberScheduled", 0)
    if is_outdated and not _is_rolled_out_by_hand(daemonset):
        return _ROLLOUT
    return _UNAVAILABLE if status.get("numberReady", 0) < status.get("desiredNumberScheduled", 0) else ""


def _is_rolled_out_by_hand(workload: Document) -> bool:
    strategy = workload["spec"].get("updateStrategy", {})
    return strategy.get("type") == "OnDelete" or bool(strategy.get("rollingUpdate", {}).get("partition"))


def _budget_problem(budget: Document) -> str:
    status = budget["status"]
    is_violated = status.get("expectedPods") and status.get("currentHealthy", 0) < status.get("desiredHealthy", 0)
    return "it has fewer healthy pods than it demands" if is_violated else ""


_PROBLEMS: dict[str, Callable[[Document], str]] = {
    "Node": _node_problem,
    "Namespace": lambda _: "",  # Its only problem is an unfinished deletion.
    "Deployment": _replicas_problem,
    "StatefulSet": _replicas_problem,
    "DaemonSet": _daemonset_problem,
    "Pod": _pod_problem,
    "PodDisruptionBudget": _budget_problem,
    "PersistentVolumeClaim": lambda claim: "it has lost its volume" if phase_of(claim) == "Lost" else "",
}
