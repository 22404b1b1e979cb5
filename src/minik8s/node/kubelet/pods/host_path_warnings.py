"""Warns a pod whose PersistentVolume has the directory of another one, or lacks the files that another node has."""

import asyncio
import os
from pathlib import Path

from minik8s.api.core_v1 import PersistentVolume, Pod
from minik8s.api.volumes.host_path_ties import can_be_tied, tied_node
from minik8s.api.volumes.volume_matching import pod_volume_claims
from minik8s.client.events import WARNING
from minik8s.kit.linux.node_mounts import overlap
from minik8s.node.kubelet.pods.launch_context import LaunchContext
from minik8s.node.kubelet.volumes.node_files import FOLDER_PREFIX, NodeFiles, has_files
from minik8s.node.kubelet.volumes.volume_holders import claims_with_files, files_on_other_nodes


async def warn_if_shared(node: LaunchContext, pod: Pod, name: str, volume: PersistentVolume, place: Path) -> None:
    """Warns if a pod of this node has the `place` of the pod's volume `name` through another claim."""
    own_claim = _claim_of(pod, name)
    for uid, other_name in await asyncio.to_thread(claims_with_files, node.root, place):
        other = node.find_pod(uid)
        if other and (claim := _claim_of(other, other_name)) not in ("", own_claim):
            message = f'The volume "{volume.metadata.name}" shares its files in {place} with the claim {claim}. '
            node.emit_lasting(pod, WARNING, "HostPathShared", f"{message}To keep them apart, give each its own path")


async def warn_if_hidden(
    node: LaunchContext, files: NodeFiles, pod: Pod, volume: PersistentVolume, place: Path
) -> None:
    """Warns if a volume's `place` among the node's `files` is empty, and another node has files that can be its own."""
    if can_be_tied(volume) and (hidden := await asyncio.to_thread(_hidden_places, files, tied_node(volume), place)):
        message = f'The volume "{volume.metadata.name}" is empty on this node. Other nodes have files at its path: '
        node.emit_lasting(pod, WARNING, "HostPathHidden", message + ", ".join(map(str, hidden)))


def _claim_of(pod: Pod, name: str) -> str:
    """Returns NAMESPACE/NAME of the claim behind the pod's volume `name`."""
    claims = {volume: claim for volume, claim, _ in pod_volume_claims(pod)}
    return f"{pod.metadata.namespace}/{claims[name]}" if name in claims else ""


def _hidden_places(files: NodeFiles, tie: str, place: Path) -> list[Path]:
    """Files that a pod has through a claim are another volume's, unless this one is tied to their node."""
    if has_files(place) or not place.is_relative_to(files.directory):
        return []
    mounted = files_on_other_nodes(files.root)
    hidden = []
    for folder in files.other_directories():
        other = folder / place.relative_to(files.directory)
        is_in_use = any(overlap(Path(os.path.realpath(other)), files_in_use) for files_in_use in mounted)
        if has_files(other) and (folder.name == FOLDER_PREFIX + tie or not is_in_use):
            hidden.append(other)
    return hidden
