"""Looks up and creates paths in directories that a user of a container may own, as a kubelet with root can.

A container can take a directory by `chown`, and close it by `chmod`. A kubelet without root then repeats its call with
the rights of the containers' root. All functions block.
"""

import errno
import os
from contextlib import suppress
from pathlib import Path

from minik8s.kit.linux import durable_files
from minik8s.node.kubelet.volumes.subordinate_ids import call_as_root_if_denied

_MISSING = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP)


def file_mode(path: Path) -> int:
    """Returns the type and permissions of the file to which a path leads; 0 if there is none. Raises OSError."""
    try:
        return status_mode(path)
    except OSError as error:
        if error.errno in _MISSING:
            return 0
        raise


def status_mode(path: Path) -> int:
    """As `file_mode`, but also raises OSError for a path that is missing."""
    return call_as_root_if_denied(_mode, str(path))


def exists(path: Path) -> bool:
    """Returns whether a path leads to a file of any type. Raises OSError."""
    return file_mode(path) != 0


def real_path(path: Path) -> Path:
    """Returns a path without the links that containers could follow. It may be missing, or have a loop."""
    try:
        return Path(call_as_root_if_denied(_real_path, str(path)))
    except PermissionError:
        return Path(os.path.realpath(path))


def make_directory(path: Path) -> None:
    """Creates a directory with its parents, so that it outlasts a power cut. Raises OSError."""
    call_as_root_if_denied(_make_directory, str(path))


def make_file(path: Path) -> None:
    """Creates an empty file. Raises OSError."""
    call_as_root_if_denied(_make_file, str(path))


def make_link(link: Path, target: Path) -> None:
    """Creates a relative link with its parents, so that it outlasts a power cut. Raises OSError."""
    call_as_root_if_denied(_make_link, str(link), str(target))


def _mode(path: str) -> int:
    return Path(path).stat().st_mode


def _real_path(path: str) -> str:
    try:
        Path(path).stat()
    except PermissionError:  # `realpath` would take a link in a closed directory for a plain name.
        raise
    except OSError:
        pass
    return os.path.realpath(path)


def _make_directory(path: str) -> None:
    created = [directory for directory in (Path(path), *Path(path).parents) if not directory.exists()]
    Path(path).mkdir(parents=True, exist_ok=True)
    for directory in created:
        durable_files.sync_path(directory.parent)


def _make_file(path: str) -> None:
    Path(path).touch()


def _make_link(link: str, target: str) -> None:
    parent = Path(link).parent
    _make_directory(str(parent))
    with suppress(FileExistsError):  # Another pod has the same path.
        Path(link).symlink_to(Path(target).resolve().relative_to(parent.resolve(), walk_up=True))
    durable_files.sync_path(parent)
