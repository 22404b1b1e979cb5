"""Replaces the hostPaths in a pod or a PersistentVolume by their locations.

node_files.py decides them. volume_setup.py and container_setup.py then treat them as plain paths of the machine.
"""

import asyncio
import os
from collections.abc import Mapping
from pathlib import Path, PurePosixPath

from msgspec.structs import replace

from minik8s.api.core_v1 import (
    Container,
    HostPathVolumeSource,
    PersistentVolume,
    Pod,
    Volume,
    VolumeMount,
)
from minik8s.api.volumes.host_path_ties import UNRECORDED
from minik8s.api.volumes.volume_matching import (
    LOCAL_DIRECTORY,
    PROVISIONED_BY,
    RECYCLED_CLAIM,
    RECYCLER_PREFIX,
    get_annotation,
)
from minik8s.client.events import NORMAL
from minik8s.kit.linux.node_mounts import IPC_DIRECTORIES
from minik8s.node.kubelet.pods.host_path_warnings import warn_if_hidden, warn_if_shared
from minik8s.node.kubelet.pods.launch_context import LaunchContext
from minik8s.node.kubelet.pods.machine_only_paths import report_if_only_on_machine
from minik8s.node.kubelet.spec.downward_api import ContainerConfigError
from minik8s.node.kubelet.spec.pod_containers import all_containers, event_reference
from minik8s.node.kubelet.volumes.claim_volumes import claim_link
from minik8s.node.kubelet.volumes.earlier_homes import VolumeIdentity, files_of_volume
from minik8s.node.kubelet.volumes.inner_mounts import InnerMounts, follow_into_mounts
from minik8s.node.kubelet.volumes.node_files import HostPathUse, NodeFiles
from minik8s.node.kubelet.volumes.read_only_mounts import with_read_only_mounts
from minik8s.node.kubelet.volumes.shared_memory import with_own_shared_memory
from minik8s.node.kubelet.volumes.system_logs import SYSTEM_LOGS, compose_system_logs, system_logs_place
from minik8s.node.kubelet.volumes.volumes import sub_path_of


async def locate_volume(node: LaunchContext, pod: Pod, volume: Volume, *, is_quiet: bool = False) -> Volume:
    """Returns a volume of the pod with the place of its hostPath. Raises LaunchError."""
    source = volume.hostPath
    if not source or node.files is None:
        return volume
    use = HostPathUse(path=source.path, type=source.type or "", was_mounted=_was_mounted(pod, volume.name))
    recycled = None
    if get_annotation(pod, RECYCLED_CLAIM):  # The pod empties a PersistentVolume, and must get its files.
        recycled = VolumeIdentity(
            name=pod.metadata.name.removeprefix(RECYCLER_PREFIX),
            is_per_node=pod.spec.affinity is not None,
            is_unrecorded=bool(get_annotation(pod, UNRECORDED)),
        )
    place = await _locate(node, node.files, pod, volume.name, use, recycled, is_quiet=is_quiet)
    return replace(volume, hostPath=replace(source, path=str(place)))


async def locate_persistent_volume(
    node: LaunchContext, pod: Pod, name: str, volume: PersistentVolume, *, is_for_one_node: bool, is_refresh: bool
) -> PersistentVolume:
    """Returns the PersistentVolume behind the pod's volume `name` with its path's place. Raises LaunchError.

    `is_for_one_node` is what its claim asks for.
    """
    spec = volume.spec
    use = _use_of_volume(volume, was_mounted=_was_mounted(pod, name))
    if use is None or node.files is None:
        return volume
    place = await _locate(node, node.files, pod, name, use, VolumeIdentity.of(volume), is_quiet=is_refresh)
    if is_for_one_node:  # A running pod learns of a later volume in a refresh.
        await warn_if_shared(node, pod, name, volume, place)
    if not is_refresh:
        await warn_if_hidden(node, node.files, pod, volume, place)
    if spec.hostPath:
        return replace(volume, spec=replace(spec, hostPath=replace(spec.hostPath, path=str(place))))
    assert spec.local is not None
    return replace(volume, spec=replace(spec, local=replace(spec.local, path=str(place))))


def _use_of_volume(volume: PersistentVolume, *, was_mounted: bool) -> HostPathUse | None:
    """Returns None for a volume that has no path of the node, or is a directory of the cluster's own provisioner."""
    spec = volume.spec
    created = volume.metadata.creationTimestamp
    created_s = created.timestamp() if created else 0
    if spec.hostPath:
        type_ = spec.hostPath.type or ""
        return HostPathUse(path=spec.hostPath.path, type=type_, volume_created_s=created_s, was_mounted=was_mounted)
    if spec.local and get_annotation(volume, PROVISIONED_BY) != LOCAL_DIRECTORY:
        return HostPathUse(path=spec.local.path, type="Directory", volume_created_s=created_s)  # It is never created.
    return None


async def locate_mounts(
    node: LaunchContext, pod: Pod, container: Container, variables: Mapping[str, str]
) -> tuple[Pod, Container]:
    """Returns a pod and its container with the places of the container's hostPaths.

    Each mount of the node within them becomes a volume, and so does each part of /var/log. Raises LaunchError,
    ContainerConfigError, VolumeError and OSError.
    """
    mounts = list(container.volumeMounts or ())
    names = {mount.name for mount in mounts}
    volumes = [await locate_volume(node, pod, volume) for volume in pod.spec.volumes or () if volume.name in names]
    if node.files and node.files.isolation:
        home = node.pod_directory(pod.metadata.uid)
        all_volumes = await asyncio.to_thread(follow_into_mounts, pod.spec.volumes or (), node.files)
        if not get_annotation(pod, RECYCLED_CLAIM):  # That pod deletes all that it finds in its volume.
            inner = await asyncio.to_thread(InnerMounts, node.files, node.files.isolation, home)
            mounts = await asyncio.to_thread(inner.add_to, mounts, all_volumes, variables)
            added = [volume for volume in inner.volumes() if any(mount.name == volume.name for mount in mounts)]
            volumes += [await locate_volume(node, pod, volume, is_quiet=True) for volume in added]
            all_volumes += added
        for adapt in (with_read_only_mounts, with_own_shared_memory):
            mounts = await asyncio.to_thread(adapt, mounts, all_volumes, home, node.files.isolation, variables)
        for name in sorted({mount.name for mount in mounts}.intersection(IPC_DIRECTORIES)):
            own = Volume(name=name, hostPath=HostPathVolumeSource(path=name))
            volumes.append(await locate_volume(node, pod, own, is_quiet=True))
    logs = system_logs_place(node.files)
    log_volumes = {volume.name for volume in volumes if volume.hostPath and Path(volume.hostPath.path) == logs}
    if log_volumes and node.files:
        parts = await asyncio.to_thread(compose_system_logs, node.files)
        for name, path in parts.items():
            volumes.append(Volume(name=f"/{name}", hostPath=HostPathVolumeSource(path=str(path))))
        mounts = _with_system_log_mounts(mounts, log_volumes, parts, variables)
    return replace(pod, spec=replace(pod.spec, volumes=volumes)), replace(container, volumeMounts=mounts)


def _with_system_log_mounts(
    mounts: list[VolumeMount], log_volumes: set[str], parts: Mapping[str, Path], variables: Mapping[str, str]
) -> list[VolumeMount]:
    """Returns a container's mounts, with those of /var/log replaced by mounts of its parts."""
    by_path: dict[Path, VolumeMount] = {}
    for mount in mounts:
        inner: list[VolumeMount] = []
        outer = mount
        # The inner mounts must not propagate to the machine.
        if mount.name in log_volumes and mount.mountPropagation != "Bidirectional":
            outer, *inner = _system_log_mounts(mount, sub_path_of(mount, variables), parts)
        by_path[Path("/", outer.mountPath)] = outer
        for part in inner:  # The container's own mounts win.
            by_path.setdefault(Path("/", part.mountPath), part)
    return list(by_path.values())


def _system_log_mounts(mount: VolumeMount, sub_path: str, parts: Mapping[str, Path]) -> list[VolumeMount]:
    """Returns the mounts that replace one of /var/log, the outer one first.

    They refer to the volumes that `locate_mounts` adds, which are named "/" followed by the name of a part.
    """
    whole = replace(mount, subPath=None, subPathExpr=None)
    segments = PurePosixPath(sub_path).parts
    if not segments:
        return [replace(whole, name=f"/{name}", mountPath=str(Path(mount.mountPath, name))) for name in parts]
    first, *below = segments
    if first in parts:
        return [replace(whole, name=f"/{first}", subPath="/".join(below))]
    return [mount if os.path.lexists(SYSTEM_LOGS / first) else replace(mount, name="/")]


async def _locate(
    node: LaunchContext,
    files: NodeFiles,
    pod: Pod,
    name: str,
    use: HostPathUse,
    volume: VolumeIdentity | None,
    *,
    is_quiet: bool,
) -> Path:
    """Returns where the files of the pod's volume `name` are, and emits the events about that. Raises LaunchError.

    `volume` is None for a hostPath in the pod itself.
    """
    warnings: list[str] = []

    def locate() -> tuple[NodeFiles, Path]:
        home = files
        if volume and not files.is_on_machine(use.normalized_path):
            link = claim_link(node.pod_directory(pod.metadata.uid), name)
            home = files_of_volume(files, volume, use.normalized_path, link.readlink() if link.is_symlink() else None)
        return home, home.locate(use, warnings.append)

    try:
        home, place = await asyncio.to_thread(locate)
    except (ContainerConfigError, OSError, ValueError) as error:
        raise node.report_mount_failure(pod, f'MountVolume.SetUp failed for volume "{name}": {error}') from error

    if files.isolation:
        await report_if_only_on_machine(node, files, pod, name, use, place, is_quiet=is_quiet)
    if not is_quiet:
        for warning in warnings:
            node.warn(pod, "HostPathHidden", warning)
        if place.is_relative_to(home.directory):
            message = f'The hostPath "{use.path}" is in {place} on the machine'
            node.events.event(event_reference(pod), NORMAL, "HostPathOnNode", message)
    return place


def _was_mounted(pod: Pod, name: str) -> bool:
    """Returns whether a container has run with the pod's volume `name`. The status outlasts upgrades and restores."""
    if pod.status is None:
        return False
    statuses = [*(pod.status.initContainerStatuses or []), *(pod.status.containerStatuses or [])]
    started = set()
    for status in statuses:
        if any(state and (state.running or state.terminated) for state in (status.state, status.lastState)):
            started.add(status.name)
    for container in all_containers(pod):
        if container.name in started and any(mount.name == name for mount in container.volumeMounts or ()):
            return True
    return False
