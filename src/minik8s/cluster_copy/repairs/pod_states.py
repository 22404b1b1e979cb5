"""Marks each pod with its state, so that the kubelets and the scheduler of the copy leave it so."""

from minik8s.api.nodes.simulation import COPIED, CopiedState
from minik8s.cluster_copy.documents import annotate, condition_of, is_ready, node_of
from minik8s.cluster_copy.draft import CopyDraft
from minik8s.cluster_copy.sources.contents import Document


def keep_pod_states(draft: CopyDraft) -> None:
    """Annotate the pods."""
    for pod in draft.of_kind("Pod"):
        annotate(pod, COPIED, str(_state_of(pod, draft.get("Node", node_of(pod)))))


def _state_of(pod: Document, node: Document | None) -> CopiedState:
    if node is None:
        return CopiedState.PENDING
    # The pods of a silent node become ready again if you let it return.
    is_silent = condition_of(node, "Ready").get("status") == "Unknown"
    were_containers_ready = condition_of(pod, "ContainersReady").get("status") == "True"
    return CopiedState.READY if is_ready(pod) or (is_silent and were_containers_ready) else CopiedState.UNREADY
