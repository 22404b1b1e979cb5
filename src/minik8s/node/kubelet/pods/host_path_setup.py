"""Replaces the hostPaths in a pod or a PersistentVolume by their locations.

node_files.py and volume_placement.py decide them. volume_setup.py and container_setup.py then treat them as plain paths
of the machine.
"""

import asyncio
import os
from collections.abc import Callable, Mapping
from functools import partial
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
from minik8s.api.errors import StatusError
from minik8s.api.volumes.volume_matching import RECYCLED_CLAIM, get_annotation
from minik8s.client.events import NORMAL
from minik8s.node.kubelet.peer_roots import peer_roots
from minik8s.node.kubelet.pods.launch_context import LaunchContext
from minik8s.node.kubelet.pods.machine_only_paths import report_if_only_on_machine
from minik8s.node.kubelet.pods.path_sharing_events import sharing_events
from minik8s.node.kubelet.spec.downward_api import ContainerConfigError
from minik8s.node.kubelet.spec.pod_containers import all_containers, event_reference
from minik8s.node.kubelet.volumes.claim_volumes import claim_link
from minik8s.node.kubelet.volumes.node_files import HostPathUse, NodeFiles
from minik8s.node.kubelet.volumes.path_locks import PathLockedError
from minik8s.node.kubelet.volumes.placement_plan import ListAge, OutdatedListError
from minik8s.node.kubelet.volumes.read_only_mounts import with_read_only_mounts
from minik8s.node.kubelet.volumes.shared_host_paths import (
    HostPathPlace,
    MountingPod,
    locate_shared,
    place_on_machine,
)
from minik8s.node.kubelet.volumes.system_logs import SYSTEM_LOGS, compose_system_logs, system_logs_place
from minik8s.node.kubelet.volumes.volume_list import VolumeList, path_volume_of
from minik8s.node.kubelet.volumes.volume_placement import PathVolume
from minik8s.node.kubelet.volumes.volumes import sub_path_of

_PLACEMENT_TRIES = 50
_LOCK_RETRY_S = 0.1


async def locate_volume(node: LaunchContext, pod: Pod, volume: Volume, *, is_quiet: bool = False) -> Volume:
    """Returns a volume of the pod with the place of its hostPath. Raises LaunchError."""
    source = volume.hostPath
    if not source or node.files is None:
        return volume
    use = HostPathUse(path=source.path, type=source.type or "", was_mounted=_was_mounted(pod, volume.name))
    recycled = None
    if claim_uid := get_annotation(pod, RECYCLED_CLAIM):  # The pod empties a PersistentVolume, and must get its files.
        listed = await _list_volumes(node, pod, volume.name)
        recycled = listed.by_claim_uid.get(claim_uid) if listed else None
        peers = await asyncio.to_thread(peer_roots, node.files.root)
        if recycled is None and peers:
            message = f'MountVolume.SetUp failed for volume "{volume.name}": cannot find the volume to recycle'
            raise node.report_mount_failure(pod, message)  # This node's directory may be that of another volume.
    if recycled:
        empty = node.pod_directory(pod.metadata.uid) / "never-mounted"
        mounting = MountingPod(empty_directory=empty)
        place = await _locate_claimed(node, node.files, pod, volume.name, use, recycled, mounting, is_quiet=is_quiet)
    else:
        locate = partial(_locate_on_node, node.files, use)
        place = await _locate(node, node.files, pod, volume.name, use, None, locate, is_quiet=is_quiet)
    return replace(volume, hostPath=replace(source, path=str(place)))


async def locate_persistent_volume(
    node: LaunchContext, pod: Pod, name: str, volume: PersistentVolume, *, is_for_one_node: bool, is_refresh: bool
) -> PersistentVolume:
    """Returns the PersistentVolume behind the pod's volume `name` with its hostPath's place. Raises LaunchError.

    `is_for_one_node` is what its claim asks for.
    """
    path_volume = path_volume_of(volume)
    if path_volume is None or node.files is None:
        return volume
    path_volume = replace(path_volume, is_for_one_node=is_for_one_node)
    mounting = MountingPod(link=claim_link(node.pod_directory(pod.metadata.uid), name), is_refresh=is_refresh)
    source = volume.spec.hostPath
    if volume.spec.local and node.files.isolation:
        use = HostPathUse(path=volume.spec.local.path, type="Directory")  # A local volume is never created.
        path = await _locate_claimed(node, node.files, pod, name, use, path_volume, mounting, is_quiet=is_refresh)
        return replace(volume, spec=replace(volume.spec, local=replace(volume.spec.local, path=str(path))))
    if source is None:  # The path of a local volume is otherwise the machine's.
        if not await asyncio.to_thread(node.files.is_on_machine, path_volume.path):
            return volume  # The caller refuses it, so it shares no files.
        listed = await _list_volumes(node, pod, name, age_s_max=node.refresh_s if is_refresh else 0)
        place = await asyncio.to_thread(place_on_machine, node.files, path_volume, listed.by_path if listed else None)
        _report_sharing(node, pod, path_volume, place)
        return volume

    use = HostPathUse(
        path=source.path,
        type=source.type or "",
        volume_created_s=path_volume.created_s,
        was_mounted=_was_mounted(pod, name),
    )
    path = await _locate_claimed(node, node.files, pod, name, use, path_volume, mounting, is_quiet=is_refresh)
    return replace(volume, spec=replace(volume.spec, hostPath=replace(source, path=str(path))))


async def locate_mounts(
    node: LaunchContext, pod: Pod, container: Container, variables: Mapping[str, str]
) -> tuple[Pod, Container]:
    """Returns a pod and its container with the places of the container's hostPaths.

    Each part of /var/log becomes a volume. Raises LaunchError, ContainerConfigError, VolumeError and OSError.
    """
    mounts = list(container.volumeMounts or ())
    names = {mount.name for mount in mounts}
    volumes = [await locate_volume(node, pod, volume) for volume in pod.spec.volumes or () if volume.name in names]
    if node.files and node.files.isolation:
        home = node.pod_directory(pod.metadata.uid)
        mounts = await asyncio.to_thread(
            with_read_only_mounts, mounts, pod.spec.volumes or (), home, node.files.isolation, variables
        )
    logs = system_logs_place(node.files)
    log_volumes = {volume.name for volume in volumes if volume.hostPath and Path(volume.hostPath.path) == logs}
    if log_volumes and node.files and "NoMountNamespaces" not in dict(node.runtime().warnings):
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


async def _locate_claimed(
    node: LaunchContext,
    files: NodeFiles,
    pod: Pod,
    name: str,
    use: HostPathUse,
    volume: PathVolume,
    mounting: MountingPod,
    *,
    is_quiet: bool,
) -> Path:
    """Returns where the files of a claim are. The refreshes of a node share one list a period. Raises LaunchError."""
    listed = await _list_volumes(node, pod, name, age_s_max=node.refresh_s if mounting.is_refresh else 0)
    age = ListAge(is_current=not mounting.is_refresh)
    for _ in range(_PLACEMENT_TRIES):
        locate = partial(locate_shared, files, use, volume, listed.by_path if listed else None, mounting, age)
        try:
            return await _locate(node, files, pod, name, use, volume, locate, is_quiet=is_quiet)
        except OutdatedListError as error:
            age = error.next_age
            listed = await _list_volumes(node, pod, name)
        except PathLockedError:
            await asyncio.sleep(_LOCK_RETRY_S)
    cause = f'another node has begun to mount a volume at "{use.path}". Check whether a node is paused'
    raise node.report_mount_failure(pod, f'MountVolume.SetUp failed for volume "{name}": {cause}')


def _locate_on_node(files: NodeFiles, use: HostPathUse, warn: Callable[[str], None]) -> HostPathPlace:
    return HostPathPlace(path=files.locate(use, warn), node=files)


async def _locate(
    node: LaunchContext,
    files: NodeFiles,
    pod: Pod,
    name: str,
    use: HostPathUse,
    volume: PathVolume | None,
    locate: Callable[[Callable[[str], None]], HostPathPlace],
    *,
    is_quiet: bool,
) -> Path:
    """Returns where the files of the pod's volume `name` are, and emits the events about that. Raises LaunchError.

    `volume` is None for a hostPath in the pod itself. `locate` blocks, and gets a function that takes its warnings.
    """
    warnings: list[str] = []
    try:
        place = await asyncio.to_thread(locate, warnings.append)
    except (ContainerConfigError, OSError, ValueError) as error:
        raise node.report_mount_failure(pod, f'MountVolume.SetUp failed for volume "{name}": {error}') from error

    if files.isolation:
        await report_if_only_on_machine(node, files, pod, name, use, place.path, is_quiet=is_quiet)
    if volume:  # A running pod learns of a later volume, or of the rule after an upgrade, in a refresh.
        _report_sharing(node, pod, volume, place)
    if not is_quiet:
        for warning in warnings:
            node.warn(pod, "HostPathHidden", warning)
        if place.path.is_relative_to(place.node.directory):
            keeper = "this node" if place.node == files else "the cluster" if place.is_own_home else "another node"
            reason = f'No extraMounts name "{use.path}"' if files.isolation else f'The machine has no "{use.path}"'
            message = f"{reason}, so {keeper} keeps that hostPath in {place.path}"
            node.events.event(event_reference(pod), NORMAL, "HostPathOnNode", message)
    return place.path


def _report_sharing(node: LaunchContext, pod: Pod, volume: PathVolume, place: HostPathPlace) -> None:
    for type_, reason, message in sharing_events(volume, place):
        node.emit_lasting(pod, type_, reason, message)


async def _list_volumes(node: LaunchContext, pod: Pod, name: str, *, age_s_max: float = 0) -> VolumeList | None:
    """Returns the cluster's PersistentVolumes; None if the kubelet may not read them. Raises LaunchError."""
    if node.volume_reader is None:
        return None
    try:
        return await node.volume_lister.read(node.volume_reader, age_s_max=age_s_max)
    except StatusError as error:
        message = f'MountVolume.SetUp failed for volume "{name}": cannot list PersistentVolumes: {error.message}'
        raise node.report_mount_failure(pod, message, is_passing=error.code >= 500) from error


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
