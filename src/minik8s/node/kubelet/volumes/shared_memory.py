"""Gives a container that mounts the machine's /dev the node's /dev/shm in it. The machine's has files of the user."""

import os
from collections.abc import Mapping, Sequence
from pathlib import Path

from msgspec.structs import replace

from minik8s.api.core_v1 import Volume, VolumeMount
from minik8s.kit.linux.node_mounts import SHARED_MEMORY
from minik8s.node.kubelet.volumes.node_isolation import NodeIsolation
from minik8s.node.kubelet.volumes.read_only_mounts import place_on_machine
from minik8s.node.kubelet.volumes.volumes import sub_path_of

_DEVICES = Path(SHARED_MEMORY).parent


def with_own_shared_memory(
    mounts: Sequence[VolumeMount],
    volumes: Sequence[Volume],
    home: Path,
    isolation: NodeIsolation,
    variables: Mapping[str, str],
) -> list[VolumeMount]:
    """Returns the mounts for the pod with the directory `home`. Blocking. Raises VolumeError.

    Some may refer to a volume with the name and the hostPath SHARED_MEMORY, which the caller adds.
    """
    if isolation.machine_path(Path(SHARED_MEMORY)) or not Path(SHARED_MEMORY).is_dir():
        return list(mounts)
    by_name = {volume.name: volume for volume in volumes}
    by_path = {Path("/", mount.mountPath): mount for mount in mounts}
    for mount_path, mount in list(by_path.items()):
        place, _ = place_on_machine(by_name.get(mount.name), home, isolation)
        if place is None or Path(os.path.realpath(place)) != _DEVICES:
            continue
        source = Path(os.path.realpath(_DEVICES / sub_path_of(mount, variables)))
        own = replace(mount, name=SHARED_MEMORY, subPath=None, subPathExpr=None, mountPropagation=None)
        if source.is_relative_to(SHARED_MEMORY):
            by_path[mount_path] = replace(own, subPath="/".join(source.relative_to(SHARED_MEMORY).parts))
        elif source == _DEVICES and mount.mountPropagation != "Bidirectional":  # It would cover the machine's, too.
            inner_path = mount_path / Path(SHARED_MEMORY).name
            by_path.setdefault(inner_path, replace(own, mountPath=str(inner_path)))  # The container's own mounts win.
    return list(by_path.values())
