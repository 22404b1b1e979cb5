"""Lets only one command at a time change a cluster.

The lock is that of the cluster's directory, so it needs no space on the disk, and ends with its process. A command
takes it before `lock_data_directory`, and never while it holds that.
"""

import fcntl
import os
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from minik8s.cluster.directory.other_users import check_user
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.processes.component_locks import lock_data_directory
from minik8s.cluster.processes.other_machines import runs_elsewhere_error
from minik8s.kit.process.file_locks import try_to_lock
from minik8s.kit.time.clock import SystemClock

_POLL_S = 0.05
_held: set[tuple[int, int, int]] = set()  # thread, device and inode


@contextmanager
def lock_cluster(
    directory: Path,
    wait_s: float = 0.0,
    *,
    may_create: bool = False,
    creates_files: bool = True,
    while_waiting: Callable[[], object] | None = None,
) -> Iterator[None]:
    """Hold the lock of a cluster. The same thread can take it again. Raises ClusterError after `wait_s`, and OSError.

    With `may_create`, a missing directory is created, and deleted at the end if it is empty. Unless `creates_files`
    is False, only the cluster's owner gets the lock. Nobody gets it while the cluster runs on another machine.
    """
    check_user(directory, creates_files=creates_files)
    deadline_s = SystemClock().monotonic_s() + wait_s
    is_created = False
    while True:
        if may_create and _create_directory(directory):
            is_created = True
        try:
            descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
        except FileNotFoundError:
            if may_create and not directory.is_symlink():
                continue  # Another command has just deleted it.
            raise ClusterError(f"cluster {directory.name} does not exist in {directory.parent}") from None
        try:
            status = os.fstat(descriptor)
            holder = threading.get_ident(), status.st_dev, status.st_ino
            if holder in _held:  # This thread has the lock, and its outer block releases it.
                yield
                return
            # The command that had the lock may have deleted the directory.
            if try_to_lock(descriptor) and _is_still_there(directory, status):
                _held.add(holder)
                try:
                    check_runs_nowhere_else(directory)
                    yield
                finally:
                    _held.remove(holder)
                    if is_created and _is_still_there(directory, status):
                        with suppress(OSError):  # It is not empty.
                            directory.rmdir()
                    fcntl.flock(descriptor, fcntl.LOCK_UN)  # A forked child would keep it.
                return
        finally:
            os.close(descriptor)
        if SystemClock().monotonic_s() >= deadline_s:
            raise ClusterError(f"another command is changing cluster {directory.name}: try again when it has ended")
        if while_waiting:
            while_waiting()
        time.sleep(_POLL_S)


def check_runs_nowhere_else(directory: Path) -> None:
    """Raise ClusterError if the cluster runs on another machine that shares its directory."""
    if error := runs_elsewhere_error(directory):
        raise ClusterError(error)


def _create_directory(directory: Path) -> bool:
    """Return False if it exists. It locks the data directory, because a fork creates its directory under that lock."""
    if os.path.lexists(directory):
        return False
    directory.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    with lock_data_directory(directory.parent), suppress(FileExistsError):
        directory.mkdir(mode=0o700)
        return True
    return False


def _is_still_there(directory: Path, status: os.stat_result) -> bool:
    try:
        return os.path.samestat(directory.stat(), status)
    except FileNotFoundError:
        return False
