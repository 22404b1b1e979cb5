"""Marks each pod with its state, so that the kubelets and the scheduler of the copy leave it so."""

from datetime import datetime, timedelta

from minik8s.api.documents import (
    Document,
    condition_status,
    is_condition_true,
    is_ready,
    is_terminating,
    node_of,
    phase_of,
)
from minik8s.api.nodes.simulation import COPIED, CopiedState
from minik8s.tools.cluster_copy.documents import annotate
from minik8s.tools.cluster_copy.draft import CopyDraft

_START = timedelta(minutes=2)
_REASONS_OF_A_START = (None, "ContainerCreating", "PodInitializing")


def keep_pod_states(draft: CopyDraft) -> None:
    """Annotate the pods."""
    for pod in draft.of_kind("Pod"):
        state = _state_of(pod, draft.get("Node", node_of(pod)))
        if state is CopiedState.UNREADY and is_starting(pod, draft):
            state = CopiedState.PENDING
            draft.note_change(pod, "it was just being started, so its start continues")
        annotate(pod, COPIED, str(state))


def is_starting(pod: Document, draft: CopyDraft) -> bool:
    """Whether a pod has just reached its node, and nothing has failed. A busy cluster always has such pods."""
    statuses = [*pod["status"].get("initContainerStatuses", ()), *pod["status"].get("containerStatuses", ())]
    has_failed = any(
        status.get("restartCount")
        or status.get("state", {}).get("waiting", {}).get("reason") not in _REASONS_OF_A_START
        for status in statuses
    )
    age = datetime.fromisoformat(draft.source_time) - datetime.fromisoformat(pod["metadata"]["creationTimestamp"])
    is_new = draft.source.taken_at is not None and age < _START
    return bool(node_of(pod)) and phase_of(pod) == "Pending" and is_new and not (has_failed or is_terminating(pod))


def _state_of(pod: Document, node: Document | None) -> CopiedState:
    if node is None:
        return CopiedState.PENDING
    # The pods of a silent node become ready again if you let it return.
    is_silent = condition_status(node, "Ready") == "Unknown"
    were_containers_ready = is_condition_true(pod, "ContainersReady")
    return CopiedState.READY if is_ready(pod) or (is_silent and were_containers_ready) else CopiedState.UNREADY
