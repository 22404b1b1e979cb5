"""Which pods are critical: they are not evicted, and are the last to be killed when memory runs out. Pure."""

from minik8s.api.core_v1 import Pod

HASH = "kubernetes.io/config.hash"
CRITICAL_PRIORITY = 2_000_000_000
"""Pods with at least this priority are system pods, and are not evicted."""


def is_static(pod: Pod) -> bool:
    """Returns whether the pod is static. Only there the uid is the hash: users cannot choose a uid."""
    return (pod.metadata.annotations or {}).get(HASH) == pod.metadata.uid


def is_critical(pod: Pod) -> bool:
    """Returns whether the pod is static, or has a system priority."""
    return is_static(pod) or (pod.spec.priority or 0) >= CRITICAL_PRIORITY


def is_node_critical(pod: Pod) -> bool:
    """Returns whether the node cannot work without the pod."""
    return pod.spec.priorityClassName == "system-node-critical" and is_critical(pod)
