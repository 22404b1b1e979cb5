"""Writes files so that they survive a power failure, and leaves room on their file system. Functions block, and raise
OSError.
"""

import errno
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from minik8s.kit.linux.system_calls import call_libc

RESERVE_BYTES_MAX = 256 << 20
"""The room that a copy leaves for all other writers. On a small file system, it leaves a twentieth."""


def sync_path(path: Path) -> None:
    """Syncs the content of a file or device, or the names in a directory."""
    with _opened(path) as descriptor:
        os.fsync(descriptor)


def sync_file_system(path: Path) -> None:
    """Syncs all files of the file system that contains `path`."""
    with _opened(path) as descriptor:
        call_libc("syncfs", descriptor)


def replace_file(file: Path, content: bytes) -> None:
    """Creates or replaces a file. After a crash it has its old content, or all of the new one."""
    scratch = file.with_name(f".{file.name}")
    scratch.write_bytes(content)
    sync_path(scratch)
    scratch.replace(file)
    sync_path(file.parent)


def require_room(directory: Path, size_bytes: int) -> None:
    """Raises OSError (ENOSPC) unless the file system has room for so many bytes, besides its reserve."""
    file_system = os.statvfs(directory)
    free_bytes = file_system.f_bavail * file_system.f_frsize
    reserve_bytes = min(RESERVE_BYTES_MAX, file_system.f_blocks * file_system.f_frsize // 20)
    if file_system.f_blocks and size_bytes + reserve_bytes > free_bytes:  # Some file systems report no size.
        needed = (
            f"{-(-size_bytes >> 20)} MiB are needed, and {reserve_bytes >> 20} MiB must stay free for other writers"
        )
        raise OSError(errno.ENOSPC, f"No space left on device: {free_bytes >> 20} MiB are free, but {needed}")


@contextmanager
def _opened(path: Path) -> Iterator[int]:
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        yield descriptor
    finally:
        os.close(descriptor)
