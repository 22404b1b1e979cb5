"""Tells a pod on a node of `kind` that the machine has a hostPath which its node lacks, and how to get it."""

import asyncio
import os
from contextlib import suppress
from pathlib import Path

from minik8s.api.core_v1 import Pod
from minik8s.node.kubelet.pods.launch_context import LaunchContext
from minik8s.node.kubelet.volumes.node_files import HostPathUse, NodeFiles
from minik8s.node.kubelet.volumes.node_isolation import is_usual_directory


async def report_if_only_on_machine(
    node: LaunchContext, files: NodeFiles, pod: Pod, name: str, use: HostPathUse, place: Path, *, is_quiet: bool
) -> None:
    """Raises LaunchError if the `place` of the pod's volume `name` is missing, and warns if it is empty."""
    path = use.normalized_path
    if not await asyncio.to_thread(_is_only_on_machine, files, use, place):
        return
    cause = f'Only the machine has "{path}", and no extraMounts give it to this node'
    if not await asyncio.to_thread(place.exists):
        check = f"hostPath type check failed: {path} is not a {use.type.removesuffix('OrCreate')}"
        raise node.report_mount_failure(pod, f'MountVolume.SetUp failed for volume "{name}": {check}. {cause}')
    if not is_quiet:
        node.warn(pod, "HostPathNotInExtraMounts", f"{cause}, so the pod gets an empty directory of the node")


def _is_only_on_machine(files: NodeFiles, use: HostPathUse, place: Path) -> bool:
    path = use.normalized_path
    if is_usual_directory(path) or files.is_on_machine(path) or files.kubelet_path(path, use):
        return False
    if not os.access(path, os.F_OK):
        return False
    with suppress(OSError):  # It is a file, or a pod has closed it.
        return not place.exists() or not any(place.iterdir())
    return False
