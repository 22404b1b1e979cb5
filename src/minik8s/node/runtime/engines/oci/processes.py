"""Kills and measures containers that have no cgroup, by finding the processes in their mount namespaces."""

import os
from collections.abc import Iterator
from contextlib import suppress
from functools import reduce
from operator import add
from pathlib import Path

from minik8s.node.runtime.engines.container_processes import ContainerProcess, read_stat
from minik8s.node.runtime.engines.engine import ContainerResourceUsage
from minik8s.node.runtime.engines.kill import kill_processes


def kill(first: int) -> None:
    """Sends SIGKILL to all processes of the container."""
    kill_processes(_find_container_pids(first))


def usage(first: int) -> ContainerResourceUsage | None:
    """Returns the resource usage of the container's processes and their ended children; None if all have ended."""
    usages = []
    for pid in _find_container_pids(first):
        with suppress(OSError):
            usages.append(ContainerProcess("", pid, read_stat(pid)).usage())
    return reduce(add, usages) if usages else None


def _find_container_pids(first: int) -> Iterator[int]:
    with suppress(OSError):
        view = Path(f"/proc/{first}/ns/mnt").readlink()
        if view == Path("/proc/self/ns/mnt").readlink():
            return  # The container has ended, and its PID was reused by one of our own processes.
        for entry in os.scandir("/proc"):
            with suppress(OSError):
                if entry.name.isdigit() and Path(entry.path, "ns/mnt").readlink() == view:
                    yield int(entry.name)
