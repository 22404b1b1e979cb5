"""Collects what a container gets on its node, and creates it: variables, mounts, devices and its user.

launcher.py calls these steps in order. The pure functions in `spec` and cri_configs.py decide about the values.
"""

import asyncio
import re
from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec

from minik8s.api.core_v1 import (
    Container,
    Pod,
)
from minik8s.api.nodes import runtime_version
from minik8s.node.kubelet.devices.device_plugins import ContainerDevices, DevicesUnavailable
from minik8s.node.kubelet.images.puller import ImagePuller
from minik8s.node.kubelet.lifecycle.launch_error import LaunchError
from minik8s.node.kubelet.pods import cri_configs, host_path_setup, machine_processes, termination_message
from minik8s.node.kubelet.pods.launch_context import LaunchContext
from minik8s.node.kubelet.spec import env, security
from minik8s.node.kubelet.volumes import read_only_mounts, shared_memory, single_id_volumes, volumes
from minik8s.node.kubelet.volumes.inner_mounts import InnerMounts, follow_into_mounts
from minik8s.node.kubelet.volumes.node_files import NodeFiles
from minik8s.node.kubelet.volumes.node_isolation import NodeIsolation
from minik8s.wire.cri.api_pb2 import (
    ContainerConfig,
    LinuxContainerSecurityContext,
    PodSandboxConfig,
)


class ContainerRunOptions(msgspec.Struct, frozen=True):
    """What a container gets from its pod and its volumes."""

    variables: dict[str, str]
    mounts: Sequence[volumes.DirectoryMount] = ()
    block_devices: Sequence[volumes.BlockDevice] = ()
    unsettled_volumes: Sequence[volumes.UnsettledVolume] = ()


async def run_options(
    node: LaunchContext, pod: Pod, container: Container, attempt: int, pod_ips: Sequence[str], images: Mapping[str, str]
) -> ContainerRunOptions:
    """Prepares a container's variables and files. Raises LaunchError, ContainerConfigError, VolumeError and OSError.

    `images` are those of `pull_image_volumes`.
    """
    home = node.pod_directory(pod.metadata.uid)
    variables = await container_environment(node, pod, container, pod_ips)
    mounts, unsettled = await _volume_mounts(node, pod, container, variables, images)
    block_devices = []
    if container.volumeDevices:
        block_devices = await asyncio.to_thread(volumes.container_block_devices, home, pod, container)
    mounts += await node.hosts.write_file_and_get_mounts(pod, container, pod_ips)
    if not await asyncio.to_thread(shared_memory.lacks_mount_point, container.terminationMessagePath or "", mounts):
        mounts += await asyncio.to_thread(termination_message.create_message_mounts, home, container, attempt)
    return ContainerRunOptions(variables, mounts, block_devices, unsettled)


async def container_config(
    node: LaunchContext, pod: Pod, container: Container, attempt: int, options: ContainerRunOptions, target_id: str
) -> ContainerConfig:
    """Allocates the container's devices, and returns its configuration for the runtime. Raises LaunchError."""
    allocation = await _allocate_devices(node, pod, container)
    mounts = list(options.mounts)
    for mount in allocation.mounts:
        mounts.append(volumes.DirectoryMount(mount.container_path, mount.host_path, mount.read_only))
    devices = list(options.block_devices)
    for device in allocation.devices:
        devices.append(volumes.BlockDevice(device.container_path, device.host_path, device.permissions))
    claimed_cdi_ids = node.devices.cdi_devices(pod, container) if node.devices else []
    config = cri_configs.container_config(
        pod,
        container,
        attempt,
        options.variables | allocation.environment,
        mounts,
        profiles=node.root / "seccomp",
        host=node.host,
        target_id=target_id,
        devices=devices,
        cdi_devices=[*claimed_cdi_ids, *allocation.cdi_ids],
    )
    config.annotations.update(allocation.annotations | dict(config.annotations))  # Those of the kubelet win.
    if node.files and (isolation := node.files.isolation):
        home = node.pod_directory(pod.metadata.uid)
        if await asyncio.to_thread(_has_read_only_files, pod, home, node.files, isolation):
            config.annotations[read_only_mounts.LOCKED_MOUNTS] = "true"
    return config


def _has_read_only_files(pod: Pod, home: Path, files: NodeFiles, isolation: NodeIsolation) -> bool:
    pod_volumes = follow_into_mounts(pod.spec.volumes or (), files)
    if read_only_mounts.has_read_only_files(pod_volumes, home, isolation):
        return True
    return InnerMounts(files, isolation, home).has_read_only_files(pod_volumes)


async def create_container(
    node: LaunchContext,
    pod: Pod,
    container: Container,
    sandbox_id: str,
    config: ContainerConfig,
    sandbox: PodSandboxConfig,
) -> str:
    """Creates a container, and warns of security settings that have no effect. Returns its id. Raises CriError."""
    if node.files and node.files.isolation and machine_processes.can_enter(pod, config):
        config.annotations[machine_processes.WITHOUT_PTRACE] = "true"
        node.warn(pod, "MachineProcessesProtected", machine_processes.WARNING, container)
    if node.log_bytes_max:  # Our runtime slows a container whose log is overdue for rotation.
        config.annotations["minik8s.io/log-bytes-max"] = str(node.log_bytes_max)
    await _add_image_user(node, container, config.linux.security_context)
    container_id = await node.cri.create_container(sandbox_id, config, sandbox)
    await _warn_of_unenforced_security(node, pod, container, container_id)
    return container_id


async def _warn_of_unenforced_security(node: LaunchContext, pod: Pod, container: Container, container_id: str) -> None:
    specified = security.specified_fields(pod, container)
    unenforced = await node.cri.unenforced_security_fields(container_id) if specified else []
    if fields := [field for field in unenforced if re.split(r"\W", field)[0] in specified]:
        message = f"This node's engine does not enforce these fields: {', '.join(fields)}"
        node.warn(pod, "SecurityContextNotEnforced", message, container)


async def pull_image_volumes(
    puller: ImagePuller, pod: Pod, container: Container, sandbox: PodSandboxConfig
) -> dict[str, str]:
    """Returns the images that the container mounts as volumes, by the volume's name. Raises LaunchError."""
    mounted = {mount.name for mount in container.volumeMounts or ()}
    images = {}
    for volume in pod.spec.volumes or ():
        if volume.image and volume.name in mounted:
            reference = volume.image.reference or ""
            image_ref = await puller.ensure_image(pod, reference, volume.image.pullPolicy or "", sandbox)
            images[volume.name] = image_ref or reference
    return images


async def container_environment(
    node: LaunchContext, pod: Pod, container: Container, pod_ips: Sequence[str]
) -> dict[str, str]:
    """Returns a container's environment. Raises LaunchError, ContainerConfigError and VolumeError."""
    home = node.pod_directory(pod.metadata.uid)
    has_files = any(variable.valueFrom and variable.valueFrom.fileKeyRef for variable in container.env or ())
    return env.container_environment(
        pod,
        container,
        objects=await node.read_referenced_objects(pod, env.referenced_objects(container)),
        services=node.services(),
        addresses=node.field_ref_addresses(pod_ips),
        files=await asyncio.to_thread(volumes.read_env_files, home, pod, container) if has_files else {},
    )


async def _volume_mounts(
    node: LaunchContext, pod: Pod, container: Container, variables: Mapping[str, str], images: Mapping[str, str]
) -> tuple[list[volumes.DirectoryMount], list[volumes.UnsettledVolume]]:
    """Returns a container's mounts of volumes, and the volumes to hand over. Raises as `run_options`."""
    home = node.pod_directory(pod.metadata.uid)
    pod, container = await host_path_setup.locate_mounts(node, pod, container, variables)
    has_recursive_readonly = await node.has_recursive_readonly(pod, container)
    try:
        await asyncio.to_thread(volumes.check_sources, home, pod, container)
    except volumes.VolumeError as error:
        raise node.report_mount_failure(pod, str(error)) from error
    has_own_files = bool(node.files and node.files.isolation)
    unsettled = await asyncio.to_thread(  # A new volume is no longer empty once it has its subPaths.
        volumes.volumes_to_hand_over, home, pod, container, node.local_volumes, has_own_files=has_own_files
    )
    mounts = await asyncio.to_thread(
        volumes.container_mounts,
        home,
        pod,
        container,
        variables,
        images=images,
        has_recursive_readonly=has_recursive_readonly,
        may_mount=node.has_memory_volumes,
    )
    return mounts, unsettled


async def hand_over_volumes(
    node: LaunchContext, pod: Pod, container: Container, container_id: str, unsettled: Sequence[volumes.UnsettledVolume]
) -> None:
    """Gives a created container the files that it has written without a user ID of its own. Raises OSError, CriError.

    Only the runtime knows the number of a user whom the image names.
    """
    if not unsettled or not (user := await _requested_user(node, pod, container)):
        return
    if not runtime_version.is_of_engine_process(await node.cri.version()):  # Elsewhere, root's files are root's.
        return
    ids = await node.cri.container_user(container_id)
    for volume in unsettled:
        if ids and user == await _user_of_main_writer(node, pod, volume.writers):
            await asyncio.to_thread(single_id_volumes.hand_over, volume.path, *ids)


async def _user_of_main_writer(node: LaunchContext, pod: Pod, writers: Sequence[Container]) -> int | str | None:
    """Returns the first user of `writers` other than root, who needs no files of its own; None if there is none."""
    for writer in writers:
        if (user := await _requested_user(node, pod, writer)) != 0:
            return user
    return None


async def _requested_user(node: LaunchContext, pod: Pod, container: Container) -> int | str | None:
    """Returns the number or name of a container's user; None if its image is missing. Raises CriError."""
    if (user := security.run_as_user(pod, container)) is not None:
        return user
    image = await node.cri.image_status(container.image or "")
    if not image.id:
        return None
    return (image.uid or 0) if image.username in ("", "root") else image.username


async def _allocate_devices(node: LaunchContext, pod: Pod, container: Container) -> ContainerDevices:
    """Returns what a container needs for its devices of device plugins. Raises LaunchError."""
    if node.plugins is None:
        return ContainerDevices()
    try:
        return await node.plugins.allocate(pod, container)
    except (DevicesUnavailable, OSError) as error:
        message = f"Allocate failed due to {error}, which is unexpected"
        node.warn(pod, "Failed", f"Error: {message}", container)
        raise LaunchError("CreateContainerConfigError", message) from error


async def _add_image_user(node: LaunchContext, container: Container, context: LinuxContainerSecurityContext) -> None:
    """Sets the image's user if there is no runAsUser. Raises CriError.

    As upstream, the group in `USER 77:88` is not sent, so the runtime takes that of the user in /etc/passwd, or 0.
    """
    if context.HasField("run_as_user"):
        return
    image = await node.cri.image_status(container.image or "")
    if image.is_stub:
        return
    if image.username:
        context.run_as_username = image.username
    elif image.uid is not None or context.HasField("run_as_group"):  # Runtimes refuse a group without a user.
        context.run_as_user.value = image.uid or 0
