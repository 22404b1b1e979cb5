"""Measures the resource usage of containers without a cgroup, by their processes in /proc.

The kernel adds the CPU time of an ended process to that of its parent when the parent waits for it. Until then, the
process is a zombie, which still shows its time. If the parent ignores SIGCHLD or is outside of the container, the
process counts with the time that it had at the last measurement.
"""

import os
import threading
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress

from minik8s.kit.linux.proc_files import ProcessStat, read_process_stat
from minik8s.node.runtime.engines.engine import ContainerResourceUsage
from minik8s.node.runtime.engines.memory_usage import proportional_bytes

Processes = Mapping[int, ProcessStat]
"""Processes at one moment, by PID."""

_TICK_NS = 10**9 // os.sysconf("SC_CLK_TCK")
_PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")


class UsageMeter:
    """The usage of one engine's containers. Their CPU time never decreases. Any thread may call its methods."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._last: dict[str, tuple[Processes, int]] = {}  # with the container's total in ticks, by its ID

    def measure(self, pids: Mapping[str, Sequence[int]]) -> dict[str, ContainerResourceUsage]:
        """Returns the usage of those containers that have processes. Both are by container ID. Blocks."""
        usages = {}
        with self._lock:
            machine = _read_processes() if pids else {}
            for container_id, listed in pids.items():
                before, total_ticks = self._last.get(container_id, ({}, 0))
                if processes := container_processes(machine, listed, before):
                    total_ticks += ticks_between(before, processes)
                    self._last[container_id] = processes, total_ticks
                    usages[container_id] = _usage(processes, total_ticks)
        return usages

    def forget(self, container_id: str) -> None:
        with self._lock:
            self._last.pop(container_id, None)


def container_processes(machine: Processes, listed: Iterable[int], before: Processes) -> Processes:
    """Returns the listed processes, those of the last measurement that still exist, and their zombies. Pure.

    A process that is ending has no namespace by which an engine could list it.
    """
    members = {*listed, *_survivors(before, machine)}
    return {
        pid: stat for pid, stat in machine.items() if pid in members or (stat.parent_pid in members and stat.has_ended)
    }


def ticks_between(before: Processes, after: Processes) -> int:
    """Returns the CPU time that a container has used between two measurements. Pure."""
    survivors = _survivors(before, after)
    own = sum(stat.cpu_ticks for stat in after.values()) - sum(before[pid].cpu_ticks for pid in survivors)
    waited_for = sum(stat.children_cpu_ticks for stat in after.values())
    waited_for -= sum(before[pid].children_cpu_ticks for pid in survivors)
    counted_already = sum(before[pid].cpu_ticks + before[pid].children_cpu_ticks for pid in before.keys() - survivors)
    return max(0, own) + max(0, waited_for - counted_already)


def _survivors(before: Processes, after: Processes) -> set[int]:
    return {pid for pid, stat in before.items() if pid in after and after[pid].start_ticks == stat.start_ticks}


def _read_processes() -> Processes:
    processes = {}
    for entry in os.scandir("/proc"):
        if entry.name.isdigit():
            with suppress(OSError):  # It has ended.
                if (stat := read_process_stat(entry.name)).fields:
                    processes[int(entry.name)] = stat
    return processes


def _usage(processes: Processes, total_ticks: int) -> ContainerResourceUsage:
    """A page that several processes have is divided among them, so that it counts once, as in a cgroup."""
    living = {pid: stat for pid, stat in processes.items() if not stat.has_ended}
    # A process can hide its pages from others of its user.
    memory_bytes = sum(proportional_bytes([pid]) or stat.resident_pages * _PAGE_BYTES for pid, stat in living.items())
    return ContainerResourceUsage(
        cpu_ns=total_ticks * _TICK_NS,
        memory_bytes=memory_bytes,
        working_set_bytes=memory_bytes,
        rss_bytes=memory_bytes,
        page_faults=sum(stat.minor_faults + stat.major_faults for stat in processes.values()),
        major_page_faults=sum(stat.major_faults for stat in processes.values()),
    )
