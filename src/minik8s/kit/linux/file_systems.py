"""Tells whether a directory's files are kept in memory, where a cgroup counts them against its limit."""

import ctypes
import os
from contextlib import suppress
from pathlib import Path

from minik8s.kit.linux.system_calls import call_libc

_TMPFS_MAGIC = 0x01021994


def is_in_memory(directory: Path) -> bool:
    """Returns whether a directory is in a tmpfs, or will be when it is created."""
    facts = (ctypes.c_long * 32)()  # room for a `struct statfs`, which begins with the type
    for place in (directory, *directory.parents):
        with suppress(OSError):
            call_libc("statfs", os.fsencode(place), facts)
            return bool(facts[0] == _TMPFS_MAGIC)
    return False
