"""Warns a pod whose PersistentVolume has the directory of another one, or lacks the files that another node has."""

import asyncio
from pathlib import Path

from minik8s.api.core_v1 import PersistentVolume, Pod
from minik8s.api.volumes.host_path_ties import can_be_tied, tied_node
from minik8s.api.volumes.volume_matching import pod_volume_claims
from minik8s.client.events import WARNING
from minik8s.node.kubelet.pods.holder_wait import HolderState, read_pod
from minik8s.node.kubelet.pods.launch_context import LaunchContext
from minik8s.node.kubelet.volumes.node_files import FOLDER_PREFIX, NodeFiles, has_files
from minik8s.node.kubelet.volumes.volume_holders import claims_with_files, pods_on_other_nodes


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
    if not can_be_tied(volume):
        return
    hidden = [
        other
        for folder, other in await asyncio.to_thread(_places_with_files, files, place)
        if folder.name == FOLDER_PREFIX + tied_node(volume) or not await _is_of_other_claim(node, other, volume)
    ]
    if hidden:
        message = f'The volume "{volume.metadata.name}" is empty on this node. Other nodes have files at its path: '
        node.emit_lasting(pod, WARNING, "HostPathHidden", message + ", ".join(map(str, hidden)))


def _claim_of(pod: Pod, name: str) -> str:
    """Returns NAMESPACE/NAME of the claim behind the pod's volume `name`."""
    claims = {volume: claim for volume, claim, _ in pod_volume_claims(pod)}
    return f"{pod.metadata.namespace}/{claims[name]}" if name in claims else ""


def _places_with_files(files: NodeFiles, place: Path) -> list[tuple[Path, Path]]:
    """Returns the directory of each other node that has files at an empty `place`, and where it has them."""
    if has_files(place) or not place.is_relative_to(files.directory):
        return []
    places = [(folder, folder / place.relative_to(files.directory)) for folder in files.other_directories()]
    return [(folder, other) for folder, other in places if has_files(other)]


async def _is_of_other_claim(node: LaunchContext, place: Path, volume: PersistentVolume) -> bool:
    """Returns whether a pod runs on another node's `place` without this volume. A pod's links outlast it a while."""
    claim = volume.spec.claimRef
    for other_node, uid in await asyncio.to_thread(pods_on_other_nodes, node.root, place):
        if node.find_running_pod and (key := await asyncio.to_thread(node.find_running_pod, other_node, uid)):
            state, claims = await read_pod(node, key, uid)
            if state is not HolderState.DELETED and not (claim and f"{claim.namespace}/{claim.name}" in claims):
                return True
    return False
