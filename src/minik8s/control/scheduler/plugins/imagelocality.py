"""ImageLocality: prefers nodes that already have the pod's container images."""

from collections.abc import Sequence

from minik8s.control.scheduler.pod_info import PodInfo
from minik8s.control.scheduler.snapshot import NodeInfo, Snapshot

NAME = "ImageLocality"


def score_nodes(info: PodInfo, snapshot: Snapshot, nodes: Sequence[NodeInfo]) -> Sequence[int] | None:
    """Returns the scores of the nodes for the images they have; None if they are equal."""
    spec = info.pod.spec
    containers = (*(spec.initContainers or ()), *spec.containers)
    names = [container.image or "" for container in containers]
    names += [volume.image.reference or "" for volume in spec.volumes or () if volume.image]
    scores = snapshot.images.node_scores(tuple(map(_normalize_image_name, names)), len(containers))
    return [scores.get(node.name, 0) for node in nodes] if scores else None


def _normalize_image_name(name: str) -> str:
    """Returns the image name as nodes report it. As upstream, only a missing tag is added."""
    return name if ":" in name.rpartition("/")[2] else f"{name}:latest"
