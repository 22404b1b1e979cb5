"""Invents the Nodes that pods run on, if the source does not have them."""

from collections import defaultdict

from minik8s.api.documents import Document, is_active, node_of
from minik8s.tools.cluster_copy.draft import CopyDraft

UNLIMITED_CAPACITY = {"cpu": "1k", "memory": "10Ti", "ephemeral-storage": "100Ti", "pods": "250"}


def invent_missing_nodes(draft: CopyDraft) -> None:
    """Invent the nodes of running pods. Pods of nodes that were deleted are left out."""
    without_node: defaultdict[str, list[Document]] = defaultdict(list)
    for pod in draft.of_kind("Pod"):
        if node_of(pod) and not draft.get("Node", node_of(pod)):
            without_node[node_of(pod)].append(pod)
    were_deleted = draft.is_complete("Node") and not any(note.kind == "Node" for note in draft.left_out)
    reason = "pods run on it. Its zone and its size are not known, so it has room for any pod"
    for name, pods in without_node.items():
        if were_deleted or not any(map(is_active, pods)) or not draft.invent(_node_for(name, pods), reason):
            for pod in pods:
                draft.leave_out(pod, "its node does not exist")


def _node_for(name: str, pods: list[Document]) -> Document:
    labels = {"kubernetes.io/hostname": name[:63].rstrip("-."), "kubernetes.io/os": "linux"}
    for pod in pods:
        labels |= pod["spec"].get("nodeSelector", {})
    status = {
        "capacity": UNLIMITED_CAPACITY,
        "allocatable": UNLIMITED_CAPACITY,
        "conditions": [{"type": "Ready", "status": "True"}],
    }
    return {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": labels}, "status": status}
