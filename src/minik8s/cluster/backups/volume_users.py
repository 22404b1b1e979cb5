"""Finds the containers of a cluster's machine with the volumes that they use, in the files of runtimes and kubelets.

The API is not asked, because it may be down, and because a container can outlast its pod. A container whose mounts
cannot be traced counts as a user of all volumes.
"""

import os
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path, PurePosixPath

from minik8s.api.volumes.volume_matching import LOCAL_DISKS
from minik8s.cluster.backups.volume_groups import MountingContainer
from minik8s.node.kubelet.volumes import csi_paths, sub_paths
from minik8s.node.runtime.state import RuntimeStateStore
from minik8s.wire.cri.api_pb2 import ContainerConfig, PodSandboxConfig

_CLAIM_LINKS = "volumes/kubernetes.io~local-volume"
_STATEFUL_POD = "statefulset.kubernetes.io/pod-name"
_DISKS = PurePosixPath("disks/volumes")


def find_volume_users(
    directory: Path, roots: Sequence[Path], skipped: Collection[PurePosixPath]
) -> list[MountingContainer]:
    """Return the containers of the runtimes in `roots`. Their volumes lack the `skipped` ones. Raises OSError."""
    tracer = _MountTracer(directory, skipped)
    return [user for root in roots for user in _users_of_runtime(RuntimeStateStore(root), tracer)]


class _MountTracer:
    """Follows the mounts of containers to the volumes of the cluster."""

    def __init__(self, directory: Path, skipped: Collection[PurePosixPath]) -> None:
        paths = [*directory.glob("volumes/*"), *directory.glob(f"{_DISKS}/[!.]*")]
        places = {PurePosixPath(path.relative_to(directory)): os.path.realpath(path) for path in paths}
        self._places = {volume: Path(place) for volume, place in places.items() if volume not in skipped}
        self._read_csi_uses = cache(csi_paths.read_volume_use_records)

    def volumes_of(self, config: ContainerConfig) -> tuple[set[PurePosixPath], set[PurePosixPath]]:
        """Return the volumes that a container uses, and those of them to which it can write."""
        home = _pod_directory(config)
        used: set[PurePosixPath] = set()
        written: set[PurePosixPath] = set()
        for mount in config.mounts:
            volumes = self._volumes_at(Path(mount.host_path), home) if mount.host_path else set()
            if not mount.readonly:
                written.update(self._places if volumes is None else volumes)
            used.update(volumes or ())
        if config.devices:
            written.update(self._disks(home, is_block=True) if home else self._places)
        return used | written, written

    def _volumes_at(self, path: Path, home: Path | None) -> set[PurePosixPath] | None:
        """Return the volumes that are around a path or within it; None if that is unknown."""
        if home is None or not path.is_relative_to(home):
            place = Path(os.path.realpath(path))
            return {name for name, at in self._places.items() if place.is_relative_to(at) or at.is_relative_to(place)}
        match path.relative_to(home).parts:
            case ("volumes", csi_paths.PLUGIN, name, *_):
                return self._disks(home, name=name)
            case (sub_paths.DIRECTORY, _, mount_point):
                name = sub_paths.volume_name_of(mount_point)
                with suppress(OSError):
                    return self._volumes_at((home / _CLAIM_LINKS / name).readlink(), home)
                # A hostPath has no entry in the pod's directory.
                return set() if name and any(home.glob(f"volumes/*/{name}")) else None
        return set()

    def _disks(self, home: Path, *, name: str = "", is_block: bool = False) -> set[PurePosixPath]:
        """Return the disk of a pod with this name of a PersistentVolume, or all of its block volumes."""
        uses = [use for use in self._read_csi_uses(home.parent.parent) if use.uid == home.name]
        uses = [use for use in uses if (use.is_block if is_block else use.name == name)]
        return {_DISKS / use.handle for use in uses if use.driver == LOCAL_DISKS} & self._places.keys()


def _users_of_runtime(state: RuntimeStateStore, tracer: _MountTracer) -> Iterator[MountingContainer]:
    for home in sorted(state.root.glob("containers/*")):
        record = state.read_container(home.name)
        if record is None or record.state == "exited":
            continue
        config = ContainerConfig.FromString(record.config)
        pod = "/".join(config.labels.get(f"io.kubernetes.pod.{part}", "") for part in ("namespace", "name"))
        sandbox = state.read_sandbox(record.sandbox_id)
        is_stateful = sandbox and _STATEFUL_POD in PodSandboxConfig.FromString(sandbox.config).labels
        owner = f"StatefulSet {pod.rpartition('-')[0]}" if is_stateful else pod
        volumes, written = tracer.volumes_of(config)
        yield MountingContainer(pod, home, owner, frozenset(volumes), can_write=bool(written))


def _pod_directory(config: ContainerConfig) -> Path | None:
    """Return the directory that the kubelet has for the container's pod, if the container mounts anything of it."""
    part = f"/pods/{config.labels.get('io.kubernetes.pod.uid', '')}/"
    roots = [mount.host_path.partition(part)[0] for mount in config.mounts if part in mount.host_path]
    return Path(roots[0] + part) if roots else None
