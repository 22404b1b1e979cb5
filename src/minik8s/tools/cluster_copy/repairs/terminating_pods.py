"""Finishes the deletions of pods that the kubelets of the source were about to finish."""

from minik8s.api.documents import annotations_of, is_terminating, node_of
from minik8s.api.nodes.simulation import LOST
from minik8s.tools.cluster_copy.draft import CopyDraft


def finish_pod_deletions(draft: CopyDraft) -> None:
    """Leave out the terminating pods. Those stay that wait for a finalizer or for a silent node."""
    for pod in filter(is_terminating, draft.of_kind("Pod")):
        node = draft.get("Node", node_of(pod))
        if node and LOST in annotations_of(node):
            continue
        if pod["metadata"].get("finalizers"):
            pod["metadata"]["deletionGracePeriodSeconds"] = 0  # The kubelet has nothing more to do.
        else:
            draft.leave_out(pod, "it was terminating")
