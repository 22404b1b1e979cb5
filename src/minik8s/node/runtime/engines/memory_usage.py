"""Measures the memory of a container's processes in /proc, for memory_limits.py and usage_meter.py.

Memory counts as with cgroups at their limit: what a container has allocated or shares, but neither files nor memory
that it has given back, which the kernel would drop instead. limits/memory_files.py counts the files that are in memory,
as a process may map those of another container. All functions block.
"""

import ctypes
import functools
import os
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from minik8s.kit.linux.proc_files import find_living_thread, read_process_stat
from minik8s.kit.linux.system_calls import call_libc
from minik8s.node.runtime.engines.system_call_numbers import ARCHITECTURES, system_call_numbers

_KCMP_VM = 1
_RESIDENT = re.compile(rb"^Rss(?:Anon|Shmem):\s+(\d+)", re.MULTILINE)
_IN_TMPFS = re.compile(rb"^Pss_Shmem:\s+(\d+)", re.MULTILINE)
_ANONYMOUS = re.compile(rb"^Pss_Anon:\s+(\d+)", re.MULTILINE)
_GIVEN_BACK = re.compile(rb"^LazyFree:\s+(\d+)", re.MULTILINE)
# The heading of a shared mapping in `smaps`, with one of the kernel's names for shared memory, and its line `Pss`.
_SHARED = re.compile(
    rb"^\S+ ...s \S+ \S+ \d+ +(?:/dev/zero|/SYSV|/memfd:|\[anon_shmem:).*\n(?:.*\n)*?Pss:\s+(\d+)", re.MULTILINE
)


def is_above_limit(pids: Sequence[int], limit_bytes: int) -> bool:
    """Returns whether processes together hold more memory than a limit.

    Each measure is slower than the one before, and counts less too much. A process keeps its lowest result, because its
    share of common pages grows when another one ends, whose share has been counted already.
    """
    sizes_kib = {pid: _measure(_resident_kib, pid) for pid in pids}
    for measure in (_proportional_kib, _held_kib):
        if sum(sizes_kib.values()) * 1024 <= limit_bytes:
            return False
        sizes_kib = {pid: min(size_kib, _measure(measure, pid)) for pid, size_kib in sizes_kib.items()}
    return sum(sizes_kib.values()) * 1024 > limit_bytes


def proportional_bytes(pids: Sequence[int]) -> int:
    """Returns the share that processes have of the memory in use."""
    return sum(_measure(_proportional_kib, pid) for pid in pids) * 1024


def mapped_bytes(pids: Sequence[int], device: int) -> int:
    """Returns the part of `proportional_bytes` that is the files of the tmpfs with this device number."""
    name = b"%02x:%02x" % (os.major(device), os.minor(device))
    mappings = re.compile(rb"^\S+ ...s \S+ %s .*\n(?:.*\n)*?Pss:\s+(\d+)" % name, re.MULTILINE)

    def mapped_kib(pid: int) -> int:
        return _sum_of(mappings, Path(f"/proc/{pid}/smaps").read_bytes())

    return sum(_measure(mapped_kib, pid) for pid in pids) * 1024


def _measure(measure: Callable[[int], int], pid: int) -> int:
    with suppress(OSError):  # It has ended.
        return measure(find_living_thread(pid))
    return 0


def _resident_kib(pid: int) -> int:
    """Counts a page once for each process that has it."""
    return _sum_of(_RESIDENT, Path(f"/proc/{pid}/status").read_bytes())


def _proportional_kib(pid: int) -> int:
    """Counts the files of a tmpfs, too. If the cluster's directory is on one, the program itself is among them."""
    totals = Path(f"/proc/{pid}/smaps_rollup").read_bytes()
    return _own_kib(totals) + _sum_of(_IN_TMPFS, totals)


def _held_kib(pid: int) -> int:
    if _borrows_memory_of_parent(pid):  # This comes first, as the answer can only change to no.
        return 0
    totals = Path(f"/proc/{pid}/smaps_rollup").read_bytes()
    return _own_kib(totals) + _sum_of(_SHARED, Path(f"/proc/{pid}/smaps").read_bytes())


def _own_kib(totals: bytes) -> int:
    return max(0, _sum_of(_ANONYMOUS, totals) - _sum_of(_GIVEN_BACK, totals))


def _sum_of(sizes: re.Pattern[bytes], text: bytes) -> int:
    return sum(map(int, sizes.findall(text)))


def _borrows_memory_of_parent(pid: int) -> bool:
    """Returns whether a process is between vfork and exec, when /proc shows all memory of its parent as its own.

    Python, Go and Java start programs in this way.
    """
    parent = read_process_stat(pid).parent_pid
    if number := _kcmp_number():
        with suppress(OSError):  # The kernel may lack the call, or the parent is another user's.
            return call_libc("syscall", *map(ctypes.c_long, (number, pid, parent, _KCMP_VM, 0, 0))) == 0
    return False


@functools.cache
def _kcmp_number() -> int | None:
    machine = os.uname().machine
    return system_call_numbers(machine)["kcmp"] if machine in ARCHITECTURES else None
