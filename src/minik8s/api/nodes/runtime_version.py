"""Reads from a Node's `containerRuntimeVersion`, such as minik8s://1.0.0+programs.images, what its runtime can do."""

from minik8s.api.documents import Document


def has_pod_networks(node: Document) -> bool:
    """Returns False if the node runs only programs of its machine, in the machine's network."""
    version = ((node.get("status") or {}).get("nodeInfo") or {}).get("containerRuntimeVersion") or ""
    return not (version.startswith("minik8s://") and version.endswith("+programs"))
