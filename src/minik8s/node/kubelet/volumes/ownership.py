"""Changes the group of a volume's files to the pod's fsGroup.

Blocking; called after the volume is mounted.
"""

import os
import stat
from contextlib import suppress
from pathlib import Path

_FILE, _DIRECTORY = 0o660, stat.S_ISGID | 0o770


def change_group_recursively(root: Path, group: int, *, only_if_root_differs: bool = False) -> None:
    """Changes group and permissions of everything below `root`. Raises OSError.

    `root` itself comes last: it shows that the change is complete.
    """
    root = root.resolve()  # A driver may have published a symbolic link.
    if only_if_root_differs and _has_group_ownership(root, group):
        return
    # Containers of other pods may replace names by links meanwhile, so files are changed through their descriptors.
    for _, _, files, directory in os.fwalk(root, topdown=False):
        for name in (*files, "."):
            with suppress(FileNotFoundError):
                descriptor = os.open(name, os.O_PATH | os.O_NOFOLLOW, dir_fd=directory)
                try:
                    _set_group_ownership(descriptor, group)
                finally:
                    os.close(descriptor)


def _has_group_ownership(place: Path, group: int) -> bool:
    state = place.stat()
    return state.st_gid == group and state.st_mode & _DIRECTORY == _DIRECTORY


def _set_group_ownership(descriptor: int, group: int) -> None:
    state, place = os.fstat(descriptor), f"/proc/self/fd/{descriptor}"
    if state.st_gid != group:
        os.chown(place, -1, group)  # Of a link, this changes the link itself.
    if stat.S_ISLNK(state.st_mode):
        return  # Its target may be outside of the volume.
    mode = state.st_mode | (_DIRECTORY if stat.S_ISDIR(state.st_mode) else _FILE)
    if mode != state.st_mode:
        os.chmod(place, stat.S_IMODE(mode))  # noqa: PTH101
