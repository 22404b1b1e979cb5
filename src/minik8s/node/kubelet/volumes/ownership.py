"""Changes the group of a volume's files to the pod's fsGroup.

Blocking; called after the volume is mounted.
"""

import os
import stat
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from minik8s.kit.linux.tree_walk import walk_tree

_FILE = 0o660
_DIRECTORY = stat.S_ISGID | 0o770


def change_group_recursively(
    root: Path, group: int, *, only_if_root_differs: bool = False, read_only: Sequence[Path] = ()
) -> None:
    """Changes group and permissions of everything below `root`, but for the trees `read_only`. Raises OSError.

    `root` itself comes last: it shows that the change is complete.
    """
    root = root.resolve()  # A driver may have published a symbolic link.
    kept = [path.relative_to(root).parts for path in read_only if path.is_relative_to(root)]
    if only_if_root_differs and _has_group_ownership(root, group):
        return
    # Containers of other pods may replace names by links meanwhile, so files are changed through their descriptors.
    for entry in walk_tree(root):
        if any(entry.parts[: len(parts)] == parts for parts in kept):
            continue
        with suppress(FileNotFoundError):
            _set_group_ownership(entry.handle, entry.status, group)
    _set_group_ownership(root, root.stat(), group)


def _has_group_ownership(path: Path, group: int) -> bool:
    status = path.stat()
    return status.st_gid == group and status.st_mode & _DIRECTORY == _DIRECTORY


def _set_group_ownership(path: Path, status: os.stat_result, group: int) -> None:
    if status.st_gid != group:
        os.chown(path, -1, group)  # Of a link, this changes the link itself.
    if stat.S_ISLNK(status.st_mode):
        return  # Its target may be outside of the volume.
    mode = status.st_mode | (_DIRECTORY if stat.S_ISDIR(status.st_mode) else _FILE)
    if mode != status.st_mode:
        path.chmod(stat.S_IMODE(mode))
