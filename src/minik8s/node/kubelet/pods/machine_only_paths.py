"""Tells a pod that the machine has a hostPath which its node lacks, and how to get it.

The path is the node's anyway, and its type says whether it is created.
"""

import asyncio
import os
import shlex
from contextlib import suppress
from pathlib import Path

from minik8s.api.core_v1 import Pod
from minik8s.kit.linux.node_mounts import MachinePaths, NodeMount
from minik8s.node.kubelet.pods.holder_wait import written_volumes
from minik8s.node.kubelet.pods.launch_context import LaunchContext
from minik8s.node.kubelet.spec.pod_containers import all_containers
from minik8s.node.kubelet.volumes.node_files import HostPathUse, NodeFiles
from minik8s.node.kubelet.volumes.node_isolation import is_usual_directory


async def report_if_only_on_machine(
    node: LaunchContext, files: NodeFiles, pod: Pod, name: str, use: HostPathUse, place: Path, *, is_quiet: bool
) -> None:
    """Raises LaunchError if the `place` of the pod's volume `name` is missing, and warns if it is empty."""
    path = use.normalized_path
    if not await asyncio.to_thread(_is_only_on_machine, files, use, place):
        return
    reason, lack = "HostPathNotInExtraMounts", "no extraMounts give it to this node"
    if not (files.isolation and files.isolation.is_of_kind):
        is_read_only = name not in written_volumes(pod, all_containers(pod))
        mount = NodeMount(node_path=str(path), machine_path=str(path), is_read_only=is_read_only)
        reason, lack = "HostPathNotMounted", f"no --mount {shlex.quote(str(mount))} gives it to the nodes"
    cause = f'Only the machine has "{path}", and {lack}'
    if not await asyncio.to_thread(place.exists):
        check = f"hostPath type check failed: {path} is not a {use.type.removesuffix('OrCreate')}"
        raise node.report_mount_failure(pod, f'MountVolume.SetUp failed for volume "{name}": {check}. {cause}')
    if not is_quiet:
        node.warn(pod, reason, f"{cause}, so the pod gets an empty directory of the node")


def _is_only_on_machine(files: NodeFiles, use: HostPathUse, place: Path) -> bool:
    path = use.normalized_path
    if is_usual_directory(path) or files.is_on_machine(path) or files.kubelet_path(path, use):
        return False
    paths = files.isolation.paths if files.isolation else MachinePaths()
    if not os.access(path, os.F_OK) or str(path) in paths.own or paths.has_mount_within(path):
        return False
    if place.is_relative_to(files.directory) and paths.has_mount_within("/" / place.relative_to(files.directory)):
        return False  # Links lead to a directory around a mount.
    with suppress(OSError):  # It is a file, or a pod has closed it.
        return not place.exists() or not any(place.iterdir())
    return False
