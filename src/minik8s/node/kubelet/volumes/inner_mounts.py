"""Gives a container the node's mounts that are within its hostPaths and PersistentVolumes, as a real node does.

No `--mount` is really mounted among the node's files, so that neither a backup nor a deletion can enter one. The
container gets each as a further volume instead. All functions block.
"""

import os
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from msgspec.structs import replace

from minik8s.api.core_v1 import HostPathVolumeSource, Volume, VolumeMount
from minik8s.kit.linux.node_mounts import is_within, normalized_path
from minik8s.node.kubelet.volumes import owned_paths
from minik8s.node.kubelet.volumes.claim_volumes import claim_link
from minik8s.node.kubelet.volumes.node_files import HostPathUse, NodeFiles
from minik8s.node.kubelet.volumes.node_isolation import NodeIsolation
from minik8s.node.kubelet.volumes.volumes import VolumeError, sub_path_of

_ROOT = Path("/")


class InnerMounts:
    """The mounts of a node, as the volumes of the pod with the directory `home` contain them."""

    def __init__(self, files: NodeFiles, isolation: NodeIsolation, home: Path) -> None:
        self._files = files
        self._isolation = isolation
        self._home = home
        self._paths = sorted(set(_mounted_paths(isolation)))

    def volumes(self) -> list[Volume]:
        """Returns a volume for each mount of the node. No volume of a pod can have one of their names."""
        return [Volume(name=self._name_of(path), hostPath=HostPathVolumeSource(path=str(path))) for path in self._paths]

    def add_to(
        self, mounts: Sequence[VolumeMount], volumes: Sequence[Volume], variables: Mapping[str, str]
    ) -> list[VolumeMount]:
        """Returns a container's mounts, and those of `self.volumes()` within them. Raises VolumeError and OSError.

        `volumes` are as in the pod's spec, and `variables` are those of the container.
        """
        by_name = {volume.name: volume for volume in volumes}
        by_path = {Path("/", mount.mountPath): mount for mount in mounts}
        for mount_path, mount in list(by_path.items()) if self._paths else ():
            volume = by_name.get(mount.name)
            if volume is None or (top := self._node_path_of(volume)) is None:
                continue
            source = self._source_of(top, sub_path_of(mount, variables))
            is_read_only = mount.readOnly or (volume.persistentVolumeClaim and volume.persistentVolumeClaim.readOnly)
            shared = replace(mount, subPath=None, subPathExpr=None, readOnly=is_read_only)

            around = self._innermost_around(source)
            if around and around != self._innermost_around(self._source_of(top, "")):
                sub_path = "/".join(source.relative_to(self._files.mount_point(around)).parts)
                by_path[mount_path] = replace(shared, name=self._name_of(around), subPath=sub_path or None)
            for path in self._within(source):
                inner_path = mount_path / self._files.mount_point(path).relative_to(source)
                if _is_covered(inner_path, mount_path, mounts):
                    continue
                _check_propagation(mount, path)
                if self._files.create_mount_point(self._isolation, path):
                    by_path[inner_path] = replace(shared, name=self._name_of(path), mountPath=str(inner_path))
        return list(by_path.values())

    def has_read_only_files(self, volumes: Sequence[Volume]) -> bool:
        """Returns whether one of the volumes contains a mount that the node may only read."""
        tops = filter(None, map(self._node_path_of, volumes if self._paths else ()))
        sources = [self._source_of(top, "") for top in tops]
        mounts = [mount for mount in self._isolation.paths.mounts if mount.is_read_only]
        mount_points = [self._files.mount_point(Path(mount.node_path)) for mount in mounts]
        return any(source in mount_point.parents for source in sources for mount_point in mount_points)

    def _name_of(self, path: Path) -> str:
        return f"node-mount.{self._paths.index(path)}"

    def _node_path_of(self, volume: Volume) -> Path | None:
        """Returns the path that a hostPath or a claim has in the node; None for other volumes."""
        if volume.hostPath:
            use = HostPathUse(path=volume.hostPath.path)
            return None if self._files.kubelet_path(use.normalized_path, use) else use.normalized_path
        if not (link := claim_link(self._home, volume.name)).is_symlink():
            return None
        place = link.readlink()
        for folder in (self._files.directory, *self._files.other_directories()):
            if place.is_relative_to(folder):
                return _ROOT / place.relative_to(folder)
        around = [mount for mount in self._isolation.paths.mounts if place.is_relative_to(mount.machine_path)]
        if not around or is_within(place, self._isolation.cluster_directories):
            return None
        innermost = max(around, key=lambda mount: len(mount.machine_path))
        return innermost.node_path / place.relative_to(innermost.machine_path)

    def _source_of(self, top: Path, sub_path: str) -> Path:
        """Returns the node's path of a part of a volume, without links, so that it compares with a `_mount_point`."""
        if mount := self._isolation.paths.mount_around(top):
            root, root_on_node = Path(mount.machine_path), self._files.mount_point(Path(mount.node_path))
        else:
            root, root_on_node = self._files.directory, _ROOT
        place = owned_paths.real_path((self._isolation.machine_path(top) or self._files.own_path(top)) / sub_path)
        root = Path(os.path.realpath(root))
        return root_on_node / place.relative_to(root) if place.is_relative_to(root) else top / sub_path

    def _innermost_around(self, source: Path) -> Path | None:
        around = [path for path in self._paths if source.is_relative_to(self._files.mount_point(path))]
        return max(around, key=lambda path: len(self._files.mount_point(path).parts), default=None)

    def _within(self, source: Path) -> list[Path]:
        return [path for path in self._paths if source in self._files.mount_point(path).parents]


def follow_into_mounts(volumes: Sequence[Volume], files: NodeFiles) -> list[Volume]:
    """Returns a pod's volumes. A hostPath that links lead into a mount has its path there. Raises OSError."""
    followed = []
    for volume in volumes:
        if source := volume.hostPath:
            path = files.follow_into_mount(normalized_path(source.path))
            source = replace(source, path=str(path))
        followed.append(replace(volume, hostPath=source))
    return followed


def _mounted_paths(isolation: NodeIsolation) -> Iterator[Path]:
    """Yields the paths at which the node has other files than the directory around them, or may write to more of them.

    read_only_mounts.py covers a read-only part of the same files.
    """
    paths = [*(mount.node_path for mount in isolation.paths.mounts), *isolation.paths.own]
    for path in map(normalized_path, paths):
        outer = isolation.machine_path(path.parent)
        is_same = isolation.machine_path(path) == (outer and outer / path.name)
        if not is_same or (isolation.is_read_only(path.parent) and not isolation.is_read_only(path)):
            yield path


def _is_covered(inner_path: Path, mount_path: Path, mounts: Sequence[VolumeMount]) -> bool:
    """Returns whether another of the container's own mounts is there."""
    paths = [Path("/", mount.mountPath) for mount in mounts]
    return any(mount_path in path.parents and inner_path.is_relative_to(path) for path in paths)


def _check_propagation(mount: VolumeMount, inner: Path) -> None:
    if mount.mountPropagation == "Bidirectional":
        raise VolumeError(
            f'volumeMount "{mount.name}" contains the mount "{inner}" of the node, which Bidirectional propagation '
            "would leave among the node's own files. Give the pod a path beside or within that mount"
        )
