"""Converts between node labels and CSI topology, to decide where a volume is created and which nodes can use it.

Pure.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from minik8s.api.core_v1 import Node
from minik8s.api.storage_v1 import CSINode, StorageClass
from minik8s.wire.csi import csi_pb2 as csi

Segments = dict[str, str]
"""A place in the cluster's topology, as labels: `{"topology.kubernetes.io/zone": "a"}`."""


def node_segments(driver: str, csinode: CSINode | None, node: Node | None) -> Segments:
    """Returns the topology segment of a node: the labels that the driver uses.

    Empty if the driver is not on the node.
    """
    labels = (node.metadata.labels if node else None) or {}
    entries = csinode.spec.drivers if csinode else ()
    keys = next((entry.topologyKeys or () for entry in entries if entry.name == driver), ())
    return {key: labels[key] for key in keys if key in labels}


def allowed_segments(
    driver: str, csinodes: Iterable[CSINode], nodes: Mapping[str, Node], storageclass: StorageClass | None = None
) -> list[Segments]:
    """Returns all distinct topology segments of the nodes that the StorageClass allows."""
    all_segments: list[Segments] = []
    for csinode in csinodes:
        segments = node_segments(driver, csinode, nodes.get(csinode.metadata.name))
        if segments and segments not in all_segments and is_in_allowed_topologies(segments, storageclass):
            all_segments.append(segments)
    return sorted(all_segments, key=lambda segments: sorted(segments.items()))


def is_in_allowed_topologies(place: Mapping[str, str], storageclass: StorageClass | None) -> bool:
    """Whether the allowedTopologies of a StorageClass include a segment.

    Labels that the driver does not use are ignored.
    """
    terms = (storageclass.allowedTopologies if storageclass else None) or ()
    if not terms:
        return True
    for term in terms:
        used = [expression for expression in term.matchLabelExpressions or () if expression.key in place]
        if all(place[expression.key] in expression.values for expression in used):
            return True
    return False


def topology_requirement(
    all_places: Iterable[Segments], selected: Segments | None, claim: str = ""
) -> csi.TopologyRequirement | None:
    """Returns the topology requirement for a new volume, with the selected node's segment first; None if any will do.

    Without a selected node, claims are spread over the segments by a hash of their names.
    """
    candidates = list(all_places)
    if not candidates:
        return None
    first = candidates.index(selected) if selected in candidates else _claim_name_hash(claim) % len(candidates)
    rotated = candidates[first:] + candidates[:first]
    topologies = [{"segments": segments} for segments in rotated]
    return csi.TopologyRequirement(requisite=topologies, preferred=topologies)


def _claim_name_hash(claim: str) -> int:
    """Returns a number for a claim's name, as upstream.

    The claims VOLUME-SET-0, VOLUME-SET-1, … of a StatefulSet get successive segments, and the claims of one pod the
    same.
    """
    prefix, _, ordinal = claim.rpartition("-")
    if prefix and ordinal.isascii() and ordinal.isdigit():
        set_name = prefix.rpartition("-")[2]
        return _fnv1_hash(set_name) + int(ordinal)
    return _fnv1_hash(claim)


def _fnv1_hash(text: str) -> int:
    """Returns the hash FNV-1 with 32 bits."""
    value = 0x811C9DC5
    for byte in text.encode():
        value = (value * 0x01000193 & 0xFFFFFFFF) ^ byte
    return value


def volume_node_affinity(accessible: Iterable[csi.Topology]) -> dict[str, Any]:
    """Returns the nodeAffinity of a volume for the nodes that can access it; empty if all can."""
    terms = []
    for topology in accessible:
        labels = sorted(topology.segments.items())
        if expressions := [{"key": key, "operator": "In", "values": [value]} for key, value in labels]:
            terms.append({"matchExpressions": expressions})
    return {"nodeAffinity": {"required": {"nodeSelectorTerms": terms}}} if terms else {}
