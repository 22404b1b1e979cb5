"""Kills and measures containers that have no cgroup, by finding the processes in their mount namespaces."""

import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import reduce
from operator import add

from minik8s.node.runtime.engines.container_processes import ContainerProcess, read_stat
from minik8s.node.runtime.engines.engine import ContainerResourceUsage
from minik8s.node.runtime.engines.kill import kill_processes


def kill(first: int) -> None:
    """Sends SIGKILL to all processes of the container."""
    namespace = _mount_namespace(first)
    with suppress(OSError):
        kill_processes(_pids_by_mount_namespace().get(namespace, ()))


def usage(first: int) -> ContainerResourceUsage | None:
    """Returns the resource usage of the container's processes and their ended children; None if all have ended."""
    return usages({"": first}).get("")


def list_pids(first_pids: Mapping[str, int]) -> dict[str, Sequence[int]]:
    """Returns the processes of each container. It reads /proc once for all of them."""
    pids = _pids_by_mount_namespace() if first_pids else {}
    return {container: pids.get(_mount_namespace(first_pid), ()) for container, first_pid in first_pids.items()}


def usages(first_pids: Mapping[str, int]) -> dict[str, ContainerResourceUsage]:
    """Returns the usage of those containers that still have processes."""
    totals = {}
    for container, pids in list_pids(first_pids).items():
        process_usages = []
        for pid in pids:
            with suppress(OSError):
                process_usages.append(ContainerProcess("", pid, read_stat(pid)).usage())
        if process_usages:
            totals[container] = reduce(add, process_usages)
    return totals


def _pids_by_mount_namespace() -> dict[str, list[int]]:
    """Leaves out our own namespace: one of our processes may have got the PID of a container that has ended."""
    own_namespace = _mount_namespace("self")
    pids: dict[str, list[int]] = {}
    for entry in os.scandir("/proc"):
        if not own_namespace or not entry.name.isdigit():
            continue
        namespace = _mount_namespace(entry.name)
        if namespace and namespace != own_namespace:
            pids.setdefault(namespace, []).append(int(entry.name))
    return pids


def _mount_namespace(pid: int | str) -> str:
    """Returns "" if the process has ended, or belongs to another user."""
    try:
        return os.readlink(f"/proc/{pid}/ns/mnt")  # noqa: PTH115 (Path takes several times as long)
    except OSError:
        return ""
