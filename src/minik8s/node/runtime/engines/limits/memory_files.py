"""Counts the files that pods keep in memory, in /dev/shm and in emptyDirs of medium Memory, for memory_limits.py.

A cgroup charges such a file to the container that has written it, and to its pod for as long as it exists. Without a
cgroup, only the size of each tmpfs is known. So a container is charged for what a tmpfs has gained while no other
container could write to it, and the writer is never guessed. The pod has all files, except those that a cgroup may have
refused: it would have killed their writer at its own limit, where the pod's limit could kill a neighbour.
"""

import os
import sys
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath

from minik8s.node.runtime.engines.engine import EngineContainerSpec

_SHARED_MEMORY = PurePosixPath("/dev/shm")  # noqa: S108 (a mount point, not a temporary file)
_EMPTY_DIRS = "volumes/kubernetes.io~empty-dir/*"  # in the kubelet's directory of a pod, which is named after its UID


@dataclass
class _Tmpfs:
    """A file system of a pod."""

    directory: Path
    device: int
    used_bytes: int = 0
    writers: dict[str, EngineContainerSpec] = field(default_factory=dict)  # the containers that can write to it, by ID
    charges: dict[str, int] = field(default_factory=dict)  # the bytes of each writer
    ignored_bytes: int = 0  # those that may be beyond the limit of their writer, and count for nobody

    def settle(self) -> None:
        """Charges the growth since the last call. Any container may have written the files that are gone."""
        before_bytes, self.used_bytes = self.used_bytes, _used_bytes(self.directory, self.device)
        growth_bytes = self.used_bytes - before_bytes
        if growth_bytes < 0:
            self.charges = {writer: max(0, size + growth_bytes) for writer, size in self.charges.items()}
            self.ignored_bytes = min(self.ignored_bytes, self.used_bytes)
        elif len(self.writers) == 1:
            self.charges[next(iter(self.writers))] += growth_bytes
        elif any(map(_has_lower_limit_than_pod, self.writers.values())):
            self.ignored_bytes += growth_bytes


class MemoryFiles:
    """The files in memory of the running containers of one engine. Any thread may call its methods."""

    def __init__(self, shared_memory_of: Callable[[str], Path]) -> None:
        """`shared_memory_of` returns the directory that is /dev/shm in the sandbox with an ID."""
        self._shared_memory_of = shared_memory_of
        self._lock = threading.Lock()
        self._members: dict[str, dict[str, EngineContainerSpec]] = {}  # the containers, by sandbox and ID
        self._file_systems: dict[str, dict[int, _Tmpfs]] = {}  # by sandbox and device

    def add(self, bundle: EngineContainerSpec, *, is_running: bool = False) -> None:
        """Charges a container for what it writes from now on. A second call changes nothing.

        If it `is_running` already, it may have written any of the files that it can reach.
        """
        shared_memory = self._shared_memory_of(bundle.sandbox_id)
        writable = {_device_of(directory) for directory in _writable_directories(bundle, shared_memory)}
        mounted = [directory for directory in (shared_memory, *_empty_dirs(bundle)) if os.path.ismount(directory)]
        with self._lock:
            self._members.setdefault(bundle.sandbox_id, {})[bundle.id] = bundle
            file_systems = self._file_systems.setdefault(bundle.sandbox_id, {})
            for directory in mounted:
                device = _device_of(directory)
                tmpfs = file_systems.setdefault(device, _Tmpfs(directory, device))
                tmpfs.settle()
                if device not in writable:
                    continue
                if is_running and bundle.id not in tmpfs.writers and _has_lower_limit_than_pod(bundle):
                    tmpfs.ignored_bytes = tmpfs.used_bytes
                tmpfs.writers[bundle.id] = bundle
                tmpfs.charges.setdefault(bundle.id, 0)

    def remove(self, bundle: EngineContainerSpec) -> None:
        """Forgets a container that has ended. Its files then count only for its pod."""
        with self._lock:
            for tmpfs, size_bytes in _beyond_limit(bundle, self._settled(bundle)):
                tmpfs.ignored_bytes += size_bytes
                tmpfs.writers.pop(bundle.id, None)
                tmpfs.charges.pop(bundle.id, None)
            members = self._members.get(bundle.sandbox_id, {})
            members.pop(bundle.id, None)
            if not members:
                self._members.pop(bundle.sandbox_id, None)
                self._file_systems.pop(bundle.sandbox_id, None)

    def charges(self, bundle: EngineContainerSpec) -> dict[int, int]:
        """Returns the bytes that a container has written, by the devices on which it has any."""
        with self._lock:
            return {tmpfs.device: size for tmpfs in self._settled(bundle) if (size := tmpfs.charges.get(bundle.id))}

    def charges_of_others(self, bundle: EngineContainerSpec) -> dict[int, int]:
        """Returns the bytes that the other containers of its pod have written, by device."""
        with self._lock:
            return {
                tmpfs.device: size
                for tmpfs in self._settled(bundle)
                if (size := sum(tmpfs.charges.values()) - tmpfs.charges.get(bundle.id, 0))
            }

    def pod_bytes(self, bundle: EngineContainerSpec) -> int:
        """Returns the size of the files in memory that count for a container's pod."""
        with self._lock:
            file_systems = self._settled(bundle)
            total_bytes = sum(tmpfs.used_bytes - tmpfs.ignored_bytes for tmpfs in file_systems)
            for member in self._members.get(bundle.sandbox_id, {}).values():
                total_bytes -= sum(size_bytes for _, size_bytes in _beyond_limit(member, file_systems))
            return max(0, total_bytes)

    def _settled(self, bundle: EngineContainerSpec) -> list[_Tmpfs]:
        file_systems = list(self._file_systems.get(bundle.sandbox_id, {}).values())
        for tmpfs in file_systems:
            tmpfs.settle()
        return file_systems


def _has_lower_limit_than_pod(bundle: EngineContainerSpec) -> bool:
    own_bytes, pod_bytes = (config.linux.resources.memory_limit_in_bytes for config in (bundle.config, bundle.sandbox))
    return 0 < own_bytes < (pod_bytes or sys.maxsize)


def _beyond_limit(bundle: EngineContainerSpec, file_systems: Iterable[_Tmpfs]) -> Iterator[tuple[_Tmpfs, int]]:
    """Yields each file system, with the part of a container's charge for which its limit has no room."""
    room_bytes = bundle.config.linux.resources.memory_limit_in_bytes or sys.maxsize
    for tmpfs in file_systems:
        charge_bytes = tmpfs.charges.get(bundle.id, 0)
        yield tmpfs, max(0, charge_bytes - room_bytes)
        room_bytes = max(0, room_bytes - charge_bytes)


def _writable_directories(bundle: EngineContainerSpec, shared_memory: Path) -> list[Path]:
    mounts = bundle.config.mounts
    directories = [Path(mount.host_path) for mount in mounts if mount.host_path and not mount.readonly]
    is_replaced = any(PurePosixPath("/", mount.container_path) == _SHARED_MEMORY for mount in mounts)
    return directories if is_replaced else [*directories, shared_memory]


def _empty_dirs(bundle: EngineContainerSpec) -> list[Path]:
    """Returns the emptyDirs of the pod, of which those in memory are mount points. CRI names no volume's kind."""
    parents = {parent for mount in bundle.config.mounts for parent in Path(mount.host_path).parents}
    homes = [parent for parent in parents if parent.name == bundle.sandbox.metadata.uid]
    return [directory for home in homes for directory in home.glob(_EMPTY_DIRS)]


def _device_of(path: Path) -> int:
    with suppress(OSError):
        return path.stat().st_dev
    return 0


def _used_bytes(directory: Path, device: int) -> int:
    with suppress(OSError):
        size = os.statvfs(directory)
        if _device_of(directory) == device:  # Once it is unmounted, the size is that of the disk.
            return (size.f_blocks - size.f_bfree) * size.f_frsize
    return 0
