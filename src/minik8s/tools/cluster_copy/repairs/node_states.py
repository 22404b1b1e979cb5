"""Gives each Node a simulated kubelet that leaves its status as it is. A node that was silent stays silent."""

from minik8s.api.documents import condition_status, find_condition, is_ready
from minik8s.api.nodes.simulation import COPIED, LOST, SIMULATED, CopiedState
from minik8s.tools.cluster_copy.documents import annotate
from minik8s.tools.cluster_copy.draft import CopyDraft
from minik8s.tools.cluster_copy.repairs.missing_nodes import UNLIMITED_CAPACITY


def keep_node_states(draft: CopyDraft) -> None:
    """Annotate the Nodes for the node pool and its kubelets."""
    for node in draft.of_kind("Node"):
        node.setdefault("spec", {})
        if not find_condition(node, "Ready"):
            node["status"]["conditions"] = [*node["status"].get("conditions", ()), {"type": "Ready", "status": "True"}]
            draft.note_change(node, "the source does not say whether it is ready, so it counts as ready")
        annotate(node, SIMULATED, "true")
        annotate(node, COPIED, str(CopiedState.READY if is_ready(node) else CopiedState.UNREADY))
        if condition_status(node, "Ready") == "Unknown":
            annotate(node, LOST, "true")
        if not node["status"].get("allocatable"):
            node["status"] |= {"capacity": dict(UNLIMITED_CAPACITY), "allocatable": dict(UNLIMITED_CAPACITY)}
            draft.note_change(node, "its size is not known, so it has room for any pod")
