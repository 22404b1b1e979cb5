"""Gives a container that mounts the machine's /dev the node's /dev/shm and /dev/mqueue in it.

The machine's have files of the user.
"""

import os
from collections.abc import Mapping, Sequence
from pathlib import Path

from msgspec.structs import replace

from minik8s.api.core_v1 import Volume, VolumeMount
from minik8s.kit.linux.node_mounts import IPC_DIRECTORIES
from minik8s.node.kubelet.volumes.node_isolation import NodeIsolation
from minik8s.node.kubelet.volumes.read_only_mounts import place_on_machine
from minik8s.node.kubelet.volumes.volumes import DirectoryMount, sub_path_of

_DEVICES = Path("/dev")


def with_own_shared_memory(
    mounts: Sequence[VolumeMount],
    volumes: Sequence[Volume],
    home: Path,
    isolation: NodeIsolation,
    variables: Mapping[str, str],
) -> list[VolumeMount]:
    """Returns the mounts for the pod with the directory `home`. Blocking. Raises VolumeError.

    Some may refer to volumes whose names and hostPaths are among IPC_DIRECTORIES, which the caller adds.
    """
    own_directories = [
        path for path in map(Path, IPC_DIRECTORIES) if not isolation.machine_path(path) and path.is_dir()
    ]
    by_name = {volume.name: volume for volume in volumes}
    by_path = {Path("/", mount.mountPath): mount for mount in mounts}
    for mount_path, mount in list(by_path.items()):
        place, _ = place_on_machine(by_name.get(mount.name), home, isolation)
        if place is None or Path(os.path.realpath(place)) != _DEVICES:
            continue
        source = Path(os.path.realpath(_DEVICES / sub_path_of(mount, variables)))
        for directory in own_directories:
            own = replace(mount, name=str(directory), subPath=None, subPathExpr=None, mountPropagation=None)
            if source.is_relative_to(directory):
                by_path[mount_path] = replace(own, subPath="/".join(source.relative_to(directory).parts))
            elif source == _DEVICES:
                if mount.mountPropagation == "Bidirectional":  # The inner mount would cover the machine's, too.
                    by_path[mount_path] = replace(mount, mountPropagation="HostToContainer")
                inner_path = mount_path / directory.name
                by_path.setdefault(inner_path, replace(own, mountPath=str(inner_path)))  # Its own mounts win.
    return list(by_path.values())


def lacks_mount_point(path: str, mounts: Sequence[DirectoryMount]) -> bool:
    """Returns whether a file of a container is in the machine's /dev, where this user cannot create it. Blocking.

    A CSI driver that mounts /dev at /dev runs without its /dev/termination-log then.
    """
    for mount in mounts:
        if Path(mount.host_path) == _DEVICES and Path("/", mount.container_path) == Path("/", path).parent:
            return not os.access(_DEVICES, os.W_OK) and not (_DEVICES / Path(path).name).exists()
    return False
