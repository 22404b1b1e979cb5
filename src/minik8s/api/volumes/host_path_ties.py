"""The annotations that keep a PersistentVolume with a hostPath with its files, as each node has its own. Pure."""

from minik8s.api.core_v1 import PersistentVolume
from minik8s.api.volumes.volume_matching import get_annotation

TIED_NODE = "minik8s.io/node"
"""The node of the volume's first pod. It counts only while the volume has no nodeAffinity.

It lists several nodes, separated by commas, if each has files that an earlier release has given to the volume.
Only an empty value ends a tie: the API server puts back an annotation that is removed.
"""

UNRECORDED = "minik8s.io/unrecorded-files"
"""Marks a volume that release 0.8.0 or an earlier one may have mounted, and that has no record of that."""

HOST_KEYS = ("kubernetes.io/hostname", "metadata.name")
"""The label and the field by which a selector names a node."""


def can_be_tied(volume: PersistentVolume) -> bool:
    """Returns whether a volume has a hostPath, and its spec does not say on which node."""
    return volume.spec.hostPath is not None and volume.spec.nodeAffinity is None


def tied_node(volume: PersistentVolume) -> str:
    """Returns the value of TIED_NODE if it counts, and otherwise ""."""
    return get_annotation(volume, TIED_NODE) if can_be_tied(volume) else ""
