"""Lets one operation at a time work on a disk, among the driver's threads and the processes of backups.

A lock is an open directory. It ends with the last process that has it, however that ends.
"""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from minik8s.kit.process.file_locks import try_to_lock
from minik8s.node.disks.errors import CsiError

WAIT_S = 10.0
"""How long a call waits for a lock. Its caller repeats it after ABORTED."""


@contextmanager
def locked(directory: Path, subject: str, wait_s: float = WAIT_S) -> Iterator[int]:
    """Holds the lock of a directory, and yields its descriptor. Raises CsiError, which names `subject`, and OSError."""
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        is_locked = try_to_lock(descriptor)
        if not is_locked and wait_s:
            is_locked = _wait_for_lock(descriptor, wait_s)
        if not is_locked:
            raise CsiError("ABORTED", f"{subject} is busy with a copy or another operation")
        yield descriptor
    finally:
        os.close(descriptor)


def _wait_for_lock(descriptor: int, wait_s: float) -> bool:
    """Only a signal can limit the wait for a lock, and threads get none. So a program waits in our place."""
    command = ["flock", "--timeout", str(wait_s), str(descriptor)]
    subprocess.run(command, pass_fds=[descriptor], stdin=subprocess.DEVNULL, capture_output=True, check=False)
    return try_to_lock(descriptor)
