"""Locked files that represent a state for as long as the process that holds the lock is running.

For example, «keep store-1 stopped» ends when the process that requested it ends, even if it is killed, as the kernel
then releases the lock.
"""

import contextlib
import fcntl
import os
from collections.abc import Iterator
from pathlib import Path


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


@contextlib.contextmanager
def publish_locked_file(path: Path, content: bytes) -> Iterator[None]:
    """Keeps a locked file within the context. Readers never see it incomplete or unlocked. Raises OSError.

    Files of the same suffix beside it are deleted if they are not locked, as their processes were killed.
    """
    path.parent.mkdir(mode=0o700, exist_ok=True)
    for other in path.parent.glob(f"*{path.suffix}"):
        if not is_locked(other):
            other.unlink(missing_ok=True)
    draft = path.with_suffix(".new")
    with hold_shared_lock(draft):
        try:
            draft.write_bytes(content)
            draft.rename(path)
            yield
        finally:
            draft.unlink(missing_ok=True)
            path.unlink(missing_ok=True)


def try_to_lock(descriptor: int, mode: int = fcntl.LOCK_EX) -> bool:
    """Takes a lock without waiting, and returns whether that has worked."""
    try:
        fcntl.flock(descriptor, mode | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def is_locked(path: Path, *, exclusively: bool = False) -> bool:
    """Returns whether any process holds a lock on the file. Two who ask with `exclusively` do not see each other."""
    try:
        descriptor = os.open(path, os.O_RDONLY if exclusively else os.O_RDWR)
    except FileNotFoundError:
        return False
    try:
        return not try_to_lock(descriptor, fcntl.LOCK_SH if exclusively else fcntl.LOCK_EX)
    finally:
        fcntl.flock(descriptor, fcntl.LOCK_UN)  # A child that was forked meanwhile would keep the lock.
        os.close(descriptor)
