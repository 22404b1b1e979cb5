"""Tells a pod that the machine has a hostPath which its node lacks, and how to get it."""

import asyncio
import os
import shlex
from contextlib import suppress
from pathlib import Path

from minik8s.api.core_v1 import Pod
from minik8s.kit.linux.node_mounts import is_within
from minik8s.node.kubelet.pods.launch_context import LaunchContext
from minik8s.node.kubelet.volumes.node_files import HostPathUse, NodeFiles
from minik8s.node.kubelet.volumes.node_isolation import is_usual_directory

# Charts name such paths for every node. It is chance if the machine has one, too.
_SYSTEM_DIRECTORIES = ("/etc", "/lib", "/run", "/usr", "/var/lib", "/var/log", "/var/run", "/opt/cni")


async def report_if_only_on_machine(
    node: LaunchContext, files: NodeFiles, pod: Pod, name: str, use: HostPathUse, place: Path, *, is_quiet: bool
) -> None:
    """Raises LaunchError if the pod's volume `name` would be empty in place of the user's files.

    A node of `kind` only warns, as the original starts such a pod.
    """
    assert files.isolation is not None
    path = use.normalized_path
    if not await asyncio.to_thread(_is_only_on_machine, files, use, place):
        return
    failure = f'MountVolume.SetUp failed for volume "{name}"'
    quoted = shlex.quote(str(path))
    cause = f'Only the machine has "{path}", and no --mount gives it to the nodes'
    if files.isolation.is_of_kind:
        cause = f'Only the machine has "{path}", and no extraMounts give it to this node'
    if not await asyncio.to_thread(place.exists):
        check = f"hostPath type check failed: {path} is not a {use.type.removesuffix('OrCreate')}"
        raise node.report_mount_failure(pod, f"{failure}: {check}. {cause}")
    if files.isolation.is_of_kind:
        if not is_quiet:
            node.warn(pod, "HostPathNotInExtraMounts", f"{cause}, so the pod gets an empty directory of the node")
    elif not is_within(path, _SYSTEM_DIRECTORIES):
        ways = f"Start the cluster with --mount {quoted}, or with --unmount {quoted} for a directory of the node"
        raise node.report_mount_failure(pod, f"{failure}: {cause}. {ways}")


def _is_only_on_machine(files: NodeFiles, use: HostPathUse, place: Path) -> bool:
    path = use.normalized_path
    if is_usual_directory(path) or files.is_on_machine(path) or files.kubelet_path(path, use):
        return False
    if not os.access(path, os.F_OK) or (files.isolation and str(path) in files.isolation.paths.own):
        return False
    with suppress(OSError):  # A pod has closed it.
        return not place.exists() or not (any(place.iterdir()) if place.is_dir() else place.stat().st_size)
    return False
