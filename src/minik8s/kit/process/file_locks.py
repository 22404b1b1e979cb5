"""Locked files that represent a state for as long as the process that holds the lock is running.

For example, «keep store-1 stopped» ends when the process that requested it ends, even if it is killed, as the kernel
then releases the lock. An identity such as «scheduler 7c…» can be reused only after the previous process has ended.
"""

import contextlib
import fcntl
import os
from collections.abc import Iterator
from pathlib import Path

_KEPT_BYTES_MAX = 1000
_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")


@contextlib.contextmanager
def hold_shared_lock(path: Path) -> Iterator[None]:
    """Holds a shared lock on the file within the context. Several processes can hold it at once."""
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT, 0o600)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH)
        yield
    finally:
        # A child process that was forked meanwhile shares the lock, so closing the file is not enough.
        fcntl.flock(descriptor, fcntl.LOCK_UN)
        os.close(descriptor)


def is_locked(path: Path) -> bool:
    """Returns whether any process holds a lock on the file."""
    try:
        descriptor = os.open(path, os.O_RDWR)
    except FileNotFoundError:
        return False
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    finally:
        os.close(descriptor)
    return False


def reserve_stored_identity(path: Path, identity: str) -> str:
    """Returns the identity that is stored in `path` and reserves it for this process; stores `identity` if there is
    none.

    While another process holds the stored identity, returns `identity` without storing it. The identity in a copy of
    the file is ignored, as the process that locked the original may still be running. Raises OSError.
    """
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT, 0o600)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(descriptor)
        return identity
    # The file stays open, as its lock reserves the identity.
    file = os.fstat(descriptor)
    place = f"{_BOOT_ID.read_text().strip()}/{file.st_dev}/{file.st_ino}"
    written_at, _, kept = os.read(descriptor, _KEPT_BYTES_MAX).decode(errors="replace").partition(" ")
    if kept and written_at == place:
        return kept
    os.ftruncate(descriptor, 0)
    os.pwrite(descriptor, f"{place} {identity}".encode(), 0)
    return identity
