"""Chooses the temporary directory for test clusters, which should be on a disk.

Many machines keep /tmp in memory. There, a cgroup charges all that a container writes to its volumes and its own files
against its memory limit, and kills a program that would run in any other cluster.
"""

import os
import tempfile
from pathlib import Path

_USUAL = Path("/tmp")  # noqa: S108 (cluster_directories.py checks the owner of its directory)
_FOR_LARGE_FILES = Path("/var/tmp")  # noqa: S108 (the same)


def choose_temporary_directory() -> Path:
    """Return /var/tmp if /tmp is in memory and the user has not asked for it, and otherwise Python's choice."""
    directory = Path(tempfile.gettempdir())
    if directory != _USUAL or os.environ.get("TMPDIR") or not _is_in_memory(directory):
        return directory
    is_usable = os.access(_FOR_LARGE_FILES, os.W_OK) and not os.statvfs(_FOR_LARGE_FILES).f_flag & os.ST_NOEXEC
    return _FOR_LARGE_FILES if is_usable and not _is_in_memory(_FOR_LARGE_FILES) else directory


def _is_in_memory(directory: Path) -> bool:
    device = directory.stat().st_dev
    number = b"%d:%d" % (os.major(device), os.minor(device))
    # Each line is like `40 36 0:36 / /tmp rw,nosuid - tmpfs tmpfs rw`.
    mounts = Path("/proc/self/mountinfo").read_bytes().splitlines()
    return any(line.split()[2] == number and b" - tmpfs " in line for line in mounts)
