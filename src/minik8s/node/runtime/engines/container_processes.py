"""Finds the processes of each container of the engine `process` in /proc.

A process belongs to a container by its session, or by the container's directory in its environment. Daemons such as
nginx leave the one and overwrite the other. So they also inherit a number, as a resource limit that has no effect.
"""

import contextlib
import ctypes
import hashlib
import os
from collections.abc import Iterator, Mapping
from pathlib import Path

import msgspec

from minik8s.kit.linux.proc_files import read_proc_file, read_process_stat
from minik8s.kit.linux.system_calls import call_libc
from minik8s.node.runtime.engines.process_records import ProcessIdentity, read_process_identity

MARK = "MINIK8S_CONTAINER"  # environment variable of all processes of a container: the container's directory
MARK_LIMIT = 10  # RLIMIT_LOCKS, which the kernel passes on, and has not enforced since Linux 2.4

Programs = Mapping[str, ProcessIdentity | None]
"""A container's directory → the first process of its program; None if it has ended."""

_KERNEL_THREAD = 0x00200000  # a process flag; kernel threads have no environment, and are often half of all processes


class ContainerProcess(msgspec.Struct, frozen=True):
    """A process of a container."""

    home: str  # the directory of the container
    pid: int


def list_container_processes(programs: Programs) -> Iterator[ContainerProcess]:
    """Yields all processes of these containers."""
    if not programs:
        return
    home_by_session = {
        program.pid: home for home, program in programs.items() if program and _still_owns_session_id(program)
    }
    home_by_number = {mark_number(home): home for home in programs}
    own_uid = os.getuid()
    for entry in os.scandir("/proc"):
        if not entry.name.isdigit():
            continue
        with contextlib.suppress(OSError):
            stat = read_process_stat(entry.name)
            home = home_by_session.get(stat.session_id, "")
            is_kernel_thread = stat.flags & _KERNEL_THREAD
            if not home and not is_kernel_thread:
                home = home_by_number.get(_read_mark_number(int(entry.name)), "")
            if not home and not is_kernel_thread and entry.stat().st_uid == own_uid:
                home = _container_directory_in_env(read_proc_file(f"{entry.path}/environ"))
            if home in programs:
                yield ContainerProcess(home, int(entry.name))


def mark_number(home: str) -> int:
    """Returns the value of MARK_LIMIT for the container with this directory."""
    return int.from_bytes(hashlib.sha256(os.fsencode(home)).digest()[:7])


def has_mark(pid: int, home: Path) -> bool:
    """Returns whether the environment of a process names the container with this directory."""
    with contextlib.suppress(OSError):
        return _container_directory_in_env(read_proc_file(f"/proc/{pid}/environ")) == str(home)
    return False


def _read_mark_number(pid: int) -> int:
    """Returns 0 for a process of another user. Raises OSError."""
    limits = (ctypes.c_uint64 * 2)()  # the soft and the hard one
    with contextlib.suppress(PermissionError):
        call_libc("prlimit64", pid, MARK_LIMIT, None, limits)  # Some builds of Python lack resource.prlimit.
    return int(limits[1])


def _still_owns_session_id(program: ProcessIdentity) -> bool:
    # The kernel does not reuse a session ID while the session has processes. So if another process has this ID now, the
    # session of the container is empty.
    return read_process_identity(Path(f"/proc/{program.pid}/stat")) in (program, None)


def _container_directory_in_env(environ: bytes) -> str:
    """Returns the container directory in an environment; "" if there is none."""
    _, _, after_name = (b"\0" + environ).partition(f"\0{MARK}=".encode())
    value, _, _ = after_name.partition(b"\0")
    return os.fsdecode(value)
