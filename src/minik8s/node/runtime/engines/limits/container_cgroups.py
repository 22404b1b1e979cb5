"""Gives a container a cgroup with its limits, where no OCI runtime does that. All functions block.

The runtime can create cgroups as root, and below one that systemd has delegated. start.py moves the container's
programs there. The file `cgroup` in the container's directory names it, as the next runtime may find the machine
changed.

If that directory is in a tmpfs, memory is left to memory_limits.py: a cgroup would count all files of the container.
"""

import os
from collections.abc import Collection, Mapping, Sequence

import msgspec
from msgspec.structs import replace

from minik8s.kit.linux import kernel
from minik8s.kit.linux.file_systems import is_in_memory
from minik8s.kit.machine.cgroup_files import controller_of, enable_controllers, limit_files
from minik8s.kit.machine.cgroups import read_cgroup_facts
from minik8s.kit.rootless.cgroup_delegation import ROOT
from minik8s.node.runtime.engines.engine import ContainerExit, ContainerResourceUsage, EngineContainerSpec
from minik8s.node.runtime.engines.limits import cgroup
from minik8s.node.runtime.engines.limits.cgroup import CGROUP_PARENT
from minik8s.node.runtime.engines.limits.own_cgroups import UNIFIED, CgroupDirectories
from minik8s.node.runtime.errors import operation_failed
from minik8s.wire.cri.api_pb2 import LinuxContainerResources

_RECORD = "cgroup"
_MEMORY_AND_SWAP = "memory.memsw.limit_in_bytes"


class ContainerCgroup(msgspec.Struct, frozen=True):
    """The cgroup of one container. It is empty if the container has none."""

    directories: CgroupDirectories = {}
    controllers: Collection[str] = ()  # those that enforce its limits


def create(bundle: EngineContainerSpec) -> ContainerCgroup:
    """Creates the container's cgroup with its limits, if the runtime may. Raises CriCallError, OSError."""
    if not kernel.may_create_cgroups():
        return ContainerCgroup()
    path = f"{cgroup.expand_slice_path(bundle.sandbox.linux.cgroup_parent) or CGROUP_PARENT}/{bundle.id}"
    (bundle.home / _RECORD).write_text(path)
    if path.startswith(f"{CGROUP_PARENT}/"):
        cgroup.create_weighted_cgroup(CGROUP_PARENT, os.cpu_count() or 1)
    group = _cgroup_at(path, bundle)
    for directory in group.directories.values():
        directory.mkdir(parents=True, exist_ok=True)
    if UNIFIED in group.directories:
        enable_controllers(ROOT, group.directories[UNIFIED], read_cgroup_facts().limited)
    _write_limits(group, bundle.config.linux.resources)
    return group


def update(bundle: EngineContainerSpec, changes: LinuxContainerResources) -> None:
    """Changes the limits in the container's cgroup, if it has one. Raises CriCallError."""
    if path := _recorded_path(bundle):
        _write_limits(_cgroup_at(path, bundle), changed_resources(bundle, changes))


def changed_resources(bundle: EngineContainerSpec, changes: LinuxContainerResources) -> LinuxContainerResources:
    """Returns a container's resources after an update, which leaves out those that stay. Pure."""
    resources = LinuxContainerResources()
    resources.CopyFrom(bundle.config.linux.resources)
    resources.MergeFrom(changes)
    return resources


def limits_all_memory(bundle: EngineContainerSpec) -> bool:
    """Returns whether the kernel enforces the memory limits of the container, and of its pod as a whole."""
    return bool(_memory_cgroup(bundle) and bundle.sandbox.linux.cgroup_parent)


def usages(containers: Sequence[EngineContainerSpec]) -> Mapping[str, ContainerResourceUsage]:
    """Returns the usage of those containers whose cgroups count it."""
    paths = {bundle.id: path for bundle in containers if (path := _memory_cgroup(bundle))}
    return {container_id: usage for container_id, path in paths.items() if (usage := cgroup.usage(path))}


def finish(bundle: EngineContainerSpec, end: ContainerExit | None) -> ContainerExit | None:
    """Removes the cgroup of an ended container. Returns its end, with the reason OOMKilled if the kernel says so."""
    if end and (path := _recorded_path(bundle)) and cgroup.was_oom_killed(path):
        end = replace(end, reason="OOMKilled")
    remove(bundle)
    return end


def remove(bundle: EngineContainerSpec) -> None:
    """Removes the container's cgroup, if it has one without processes."""
    if path := _recorded_path(bundle):
        cgroup.remove(path)


def remove_common_parent() -> None:
    """Removes the cgroup around the containers that no kubelet has placed, if it is empty."""
    cgroup.remove(CGROUP_PARENT)


def _recorded_path(bundle: EngineContainerSpec) -> str:
    try:
        return (bundle.home / _RECORD).read_text()
    except OSError:
        return ""


def _memory_cgroup(bundle: EngineContainerSpec) -> str:
    path = _recorded_path(bundle)
    return path if path and "memory" in _cgroup_at(path, bundle).controllers else ""


def _cgroup_at(path: str, bundle: EngineContainerSpec) -> ContainerCgroup:
    machine = read_cgroup_facts()
    if machine.is_unified:
        controllers = machine.limited
        directories = {UNIFIED: ROOT / path.strip("/")}
    else:
        controllers = [name for name in (*machine.limited, "cpuacct") if os.access(ROOT / name, os.W_OK)]
        directories = {name: ROOT / name / path.strip("/") for name in controllers}
    if is_in_memory(bundle.home):
        controllers = [name for name in controllers if name != "memory"]
    return ContainerCgroup(directories, controllers)


def _write_limits(group: ContainerCgroup, resources: LinuxContainerResources) -> None:
    is_unified = UNIFIED in group.directories
    texts = limit_files(resources, is_unified=is_unified)
    if is_unified:
        steps = [*texts.items(), *resources.unified.items()]
    else:  # As with runc, a container does not swap. The limit with swap must never be the lower one.
        steps = [(_MEMORY_AND_SWAP, "-1"), *texts.items(), (_MEMORY_AND_SWAP, texts["memory.limit_in_bytes"])]
    for name, text in steps:
        if controller_of(name) == "memory" and "memory" not in group.controllers:
            continue
        directory = group.directories.get(UNIFIED if is_unified else controller_of(name))
        if directory is None or not (directory / name).exists():  # Its controller is missing, or swap is not counted.
            continue
        try:
            (directory / name).write_text(text)
        except OSError as error:
            raise operation_failed(f'cannot set {name} of the cgroup to "{text}": {error.strerror}') from error
