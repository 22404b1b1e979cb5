"""Counts the files that pods keep in memory, in /dev/shm and in emptyDirs of medium Memory, for memory_limits.py.

A cgroup charges such a file to the container that has written it, and to its pod for as long as it exists. Without a
cgroup, only the size of each tmpfs is known. So all of it counts for the pod, and a container is charged for what a
tmpfs has gained while no other container could write to it. What a container has written beyond its limit, until it
was killed, counts for nobody: a cgroup would have refused it. Where several containers can write, memory_limits.py
looks for the writer only when the pod is above its limit.
"""

import os
import threading
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath

from minik8s.node.runtime.engines.engine import EngineContainerSpec

_SHARED_MEMORY = PurePosixPath("/dev/shm")  # noqa: S108 (a mount point, not a temporary file)
_EMPTY_DIRS = "volumes/kubernetes.io~empty-dir/*"  # in the kubelet's directory of a pod, which is named after its UID


@dataclass
class _Tmpfs:
    """A file system of a pod. `charges` has the bytes of each container that can write to it, by ID."""

    directory: Path
    device: int
    used_bytes: int = 0
    charges: dict[str, int] = field(default_factory=dict)
    uncharged: dict[str, int] = field(default_factory=dict)  # the growth while it was one of several writers
    caps: dict[str, int] = field(default_factory=dict)  # the highest charges of the containers that are being killed
    excess_bytes: int = 0  # what has been written beyond them

    def settle(self) -> None:
        """Charges the growth since the last call. Any container may have written the files that are gone."""
        before_bytes, self.used_bytes = self.used_bytes, _used_bytes(self.directory, self.device)
        growth_bytes = self.used_bytes - before_bytes
        writers = self.caps or self.charges  # A container that is being killed for its files may still be writing.
        if growth_bytes < 0:
            self.charges = {writer: max(0, size + growth_bytes) for writer, size in self.charges.items()}
            self.uncharged = {writer: max(0, size + growth_bytes) for writer, size in self.uncharged.items()}
        elif len(writers) == 1:
            self.charges[next(iter(writers))] += growth_bytes
        else:
            self.uncharged |= {writer: self.uncharged.get(writer, 0) + growth_bytes for writer in writers}
        for writer, cap_bytes in self.caps.items():
            self.excess_bytes += max(0, self.charges[writer] - cap_bytes)
            self.charges[writer] = min(self.charges[writer], cap_bytes)
        self.excess_bytes = min(self.excess_bytes, self.used_bytes)


class MemoryFiles:
    """The files in memory of the running containers of one engine. Any thread may call its methods."""

    def __init__(self, shared_memory_of: Callable[[str], Path]) -> None:
        """`shared_memory_of` returns the directory that is /dev/shm in the sandbox with an ID."""
        self._shared_memory_of = shared_memory_of
        self._lock = threading.Lock()
        self._members: dict[str, set[str]] = {}  # the containers, by sandbox
        self._file_systems: dict[str, dict[int, _Tmpfs]] = {}  # by sandbox and device

    def add(self, bundle: EngineContainerSpec) -> None:
        """Charges a container for what it writes from now on. A second call changes nothing."""
        shared_memory = self._shared_memory_of(bundle.sandbox_id)
        writable = {_device_of(directory) for directory in _writable_directories(bundle, shared_memory)}
        mounted = [directory for directory in (shared_memory, *_empty_dirs(bundle)) if os.path.ismount(directory)]
        with self._lock:
            self._members.setdefault(bundle.sandbox_id, set()).add(bundle.id)
            file_systems = self._file_systems.setdefault(bundle.sandbox_id, {})
            for directory in mounted:
                device = _device_of(directory)
                tmpfs = file_systems.setdefault(device, _Tmpfs(directory, device))
                tmpfs.settle()
                if device in writable:
                    tmpfs.charges.setdefault(bundle.id, 0)

    def remove(self, bundle: EngineContainerSpec) -> None:
        """Forgets a container that has ended. Its files then count only for its pod."""
        with self._lock:
            for tmpfs in self._settled(bundle):
                tmpfs.charges.pop(bundle.id, None)
                tmpfs.uncharged.pop(bundle.id, None)
                tmpfs.caps.pop(bundle.id, None)
            members = self._members.get(bundle.sandbox_id, set())
            members.discard(bundle.id)
            if not members:
                self._members.pop(bundle.sandbox_id, None)
                self._file_systems.pop(bundle.sandbox_id, None)

    def cap(self, bundle: EngineContainerSpec, *, has_written_uncharged: bool = False) -> None:
        """Counts no more than its limit for a container that is about to be killed."""
        room_bytes = bundle.config.linux.resources.memory_limit_in_bytes
        with self._lock:
            for tmpfs in self._settled(bundle):
                if has_written_uncharged and (size := tmpfs.uncharged.get(bundle.id)):
                    tmpfs.charges[bundle.id] += size
                    tmpfs.uncharged.clear()
                if bundle.id in tmpfs.charges:
                    tmpfs.caps[bundle.id] = min(tmpfs.charges[bundle.id], room_bytes)
                    room_bytes -= tmpfs.caps[bundle.id]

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

    def uncharged_bytes(self, bundle: EngineContainerSpec) -> int:
        """Returns the size of the files that either this container or another one has written."""
        with self._lock:
            return sum(tmpfs.uncharged.get(bundle.id, 0) for tmpfs in self._settled(bundle))

    def pod_bytes(self, bundle: EngineContainerSpec) -> int:
        """Returns the size of the files in memory that count for a container's pod."""
        with self._lock:
            return sum(tmpfs.used_bytes - tmpfs.excess_bytes for tmpfs in self._settled(bundle))

    def _settled(self, bundle: EngineContainerSpec) -> list[_Tmpfs]:
        file_systems = list(self._file_systems.get(bundle.sandbox_id, {}).values())
        for tmpfs in file_systems:
            tmpfs.settle()
        return file_systems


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
