"""Finds out which restrictions the machine's mounts have, such as `nosuid` and `nodev` on systemd's /tmp.

A user namespace cannot lift them. To make a bind mount read-only there, it has to repeat them, or the kernel refuses.
"""

import os
from pathlib import Path

RESTRICTIONS = {"nosuid": os.ST_NOSUID, "nodev": os.ST_NODEV, "noexec": os.ST_NOEXEC}


def locked_mount_flags(path: Path | str) -> int:
    """Returns the restrictions of the mount that contains `path`, as flags for mount(2). Raises OSError."""
    return os.statvfs(path).f_flag & sum(RESTRICTIONS.values())


def locked_mount_options(path: Path | str) -> list[str]:
    """Returns the restrictions of the mount that contains `path`, as options for mount(8) and runc. Raises OSError."""
    flags = locked_mount_flags(path)
    return [option for option, flag in RESTRICTIONS.items() if flags & flag]
