"""Chooses the temporary directory for test clusters, which should be on a disk.

Many machines keep /tmp in memory. There, the files of pods would fill it, and no cgroup could limit their memory.
"""

import os
import tempfile
from pathlib import Path

from minik8s.kit.linux.file_systems import is_in_memory

_USUAL = Path("/tmp")  # noqa: S108 (cluster_directories.py checks the owner of its directory)
_FOR_LARGE_FILES = Path("/var/tmp")  # noqa: S108 (the same)


def choose_temporary_directory() -> Path:
    """Return /var/tmp if /tmp is in memory and the user has not asked for it, and otherwise Python's choice."""
    directory = Path(tempfile.gettempdir())
    if directory != _USUAL or os.environ.get("TMPDIR") or not is_in_memory(directory):
        return directory
    is_usable = os.access(_FOR_LARGE_FILES, os.W_OK) and not os.statvfs(_FOR_LARGE_FILES).f_flag & os.ST_NOEXEC
    return _FOR_LARGE_FILES if is_usable and not is_in_memory(_FOR_LARGE_FILES) else directory
