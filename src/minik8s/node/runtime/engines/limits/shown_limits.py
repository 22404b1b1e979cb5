"""Lets programs read their container's limits from /sys/fs/cgroup, also those that no cgroup enforces.

Java, Node.js, Go and .NET size their heaps and threads by these files. They find them by the type of the file system,
by /proc/self/mountinfo, or at fixed paths. So a container always gets the real cgroups of its processes, at the root of
a cgroup namespace. If those lack its limits, plain files from `limits` in its directory cover the kernel's.
All functions block.
"""

import os
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path

from minik8s.api.documents import Document
from minik8s.kit.machine.cgroup_files import CPU_PERIOD_US, controller_of, limit_files
from minik8s.kit.rootless.cgroup_delegation import ROOT
from minik8s.kit.time.clock import seconds_since_boot
from minik8s.node.runtime.engines.engine import ContainerResourceUsage, EngineContainerSpec
from minik8s.node.runtime.engines.limits.container_cgroups import ContainerCgroup, changed_resources
from minik8s.node.runtime.engines.limits.own_cgroups import UNIFIED, read_own_cgroups
from minik8s.wire.cri.api_pb2 import LinuxContainerResources

_DIRECTORY = "limits"
_PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")  # the usage before the first measurement, as Java takes 0 for an error
_NO_LIMIT_BYTES = 2**63 - _PAGE_BYTES  # as version 1 reports it
# Counters of `memory.stat` that programs add to the memory in use, or subtract from it. They may fail without one.
_UNUSED = ("inactive_anon", "active_file", "inactive_file", "unevictable", "shmem")
_UNUSED_IN_VERSION_1 = (*_UNUSED, "cache", "mapped_file", "dirty", "writeback", "swap")
_UNUSED_IN_VERSION_2 = (*_UNUSED, "file", "file_mapped", "file_dirty", "kernel", "sock", "slab", "slab_reclaimable")
_FLAGS = ("nosuid", "noexec", "nodev")


def prepare(bundle: EngineContainerSpec, cgroup: ContainerCgroup) -> list[Document]:
    """Writes the plain files for what the container's cgroup lacks. Returns the mounts of /sys/fs/cgroup.

    Raises OSError.
    """
    directories = cgroup.directories if UNIFIED in cgroup.directories else read_own_cgroups() | cgroup.directories
    is_unified = not directories or UNIFIED in directories
    resources = bundle.config.linux.resources
    texts = _limit_texts(resources, is_unified=is_unified)
    texts |= _memory_texts(resources, _PAGE_BYTES, is_unified=is_unified)
    texts |= _cpu_texts(resources, 0, is_unified=is_unified)
    texts = {name: text for name, text in texts.items() if controller_of(name) not in cgroup.controllers}
    if texts and is_unified:
        texts["cgroup.controllers"] = "cpuset cpu memory pids"
    files = bundle.home / _DIRECTORY
    files.mkdir()
    for name, text in texts.items():
        (files / name).write_text(f"{text}\n")

    mounts = [] if is_unified else [_mount(ROOT, "tmpfs", "tmpfs", *_FLAGS, "mode=755", "size=64k")]
    for name, directory in directories.items():
        mounts.append(_bind(ROOT / name, directory))
        mounts += [_bind(ROOT / name / file, files / file) for file in texts if (directory / file).exists()]
    if is_unified and not any((directory / "memory.max").exists() for directory in directories.values()):
        mounts = [*mounts[:1], _bind(ROOT, files)]  # No file can be added to a cgroup, so all of it is covered.
    return mounts


def show_limits(bundle: EngineContainerSpec, changes: LinuxContainerResources) -> None:
    """Shows the new limits of a running container."""
    resources = changed_resources(bundle, changes)
    for is_unified in (True, False):
        _rewrite(bundle, _limit_texts(resources, is_unified=is_unified))


def has_plain_files(bundle: EngineContainerSpec) -> bool:
    """Returns whether `prepare` has been called for a container."""
    return (bundle.home / _DIRECTORY).exists()


def show_usages(containers: Iterable[EngineContainerSpec], usages: Mapping[str, ContainerResourceUsage]) -> None:
    """Shows how much memory and CPU time running containers use. `usages` are by their IDs."""
    for bundle in containers:
        if usage := usages.get(bundle.id):
            resources = bundle.config.linux.resources
            for is_unified in (True, False):
                _rewrite(bundle, _memory_texts(resources, usage.memory_bytes, is_unified=is_unified))
            _rewrite(bundle, _cpu_texts(resources, usage.cpu_ns, is_unified=False))  # They include those of version 2.


def _limit_texts(resources: LinuxContainerResources, *, is_unified: bool) -> dict[str, str]:
    texts = limit_files(resources, is_unified=is_unified)
    if is_unified:
        return texts | {"memory.swap.max": "0"}
    memory = str(resources.memory_limit_in_bytes or _NO_LIMIT_BYTES)
    return texts | {"memory.limit_in_bytes": memory, "memory.memsw.limit_in_bytes": memory}


def _memory_texts(resources: LinuxContainerResources, used_bytes: int, *, is_unified: bool) -> dict[str, str]:
    """Shows all usage as memory that the kernel cannot drop. With version 1, .NET finds its limit in `memory.stat`."""
    if is_unified:
        counters = dict.fromkeys(("anon", "active_anon"), used_bytes) | dict.fromkeys(_UNUSED_IN_VERSION_2, 0)
    else:
        own = dict.fromkeys(("rss", "active_anon"), used_bytes) | dict.fromkeys(_UNUSED_IN_VERSION_1, 0)
        limit_bytes = resources.memory_limit_in_bytes or _NO_LIMIT_BYTES
        limits = dict.fromkeys(("hierarchical_memory_limit", "hierarchical_memsw_limit"), limit_bytes)
        counters = own | limits | {f"total_{name}": number for name, number in own.items()}
    names = ("memory.current",) if is_unified else ("memory.usage_in_bytes", "memory.memsw.usage_in_bytes")
    stat = "\n".join(f"{name} {number}" for name, number in counters.items())
    return dict.fromkeys(names, str(used_bytes)) | {"memory.stat": stat}


def _cpu_texts(resources: LinuxContainerResources, used_ns: int, *, is_unified: bool) -> dict[str, str]:
    """With a CPU limit, Java takes its load from the growth of the usage and of the periods."""
    periods = int(seconds_since_boot() * 10**6) // (resources.cpu_period or CPU_PERIOD_US)
    stat = f"usage_usec {used_ns // 1000}\nnr_periods {periods}\nnr_throttled 0\nthrottled_usec 0\nthrottled_time 0"
    return {"cpu.stat": stat} if is_unified else {"cpu.stat": stat, "cpuacct.usage": str(used_ns)}


def _rewrite(bundle: EngineContainerSpec, texts: Mapping[str, str]) -> None:
    """Changes those files that the container has. They are mounted, so they cannot be replaced."""
    for name, text in texts.items():
        with suppress(OSError), (bundle.home / _DIRECTORY / name).open("r+") as file:
            file.write(f"{text}\n")
            file.truncate()


def _bind(destination: Path, source: Path) -> Document:
    return _mount(destination, "bind", str(source), "rbind", "rprivate", "ro", *_FLAGS)


def _mount(destination: Path, kind: str, source: str, *options: str) -> Document:
    return {"destination": str(destination), "type": kind, "source": source, "options": list(options)}
