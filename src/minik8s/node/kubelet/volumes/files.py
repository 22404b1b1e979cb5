"""Writes the files of volumes that are made of API objects, such as ConfigMaps and Secrets, on the host's disk.

They are written as upstream writes them: to a new directory, followed by an atomic switch of the link `..data`, so that
readers never see a partial update.
"""

import os
import re
import shutil
from contextlib import suppress
from pathlib import Path, PurePosixPath
from typing import NamedTuple


class VolumeFile(NamedTuple):
    """The content, permissions and owner of a file in a volume."""

    content: bytes
    mode: int
    owner: int | None = None  # None: the kubelet's own user


Files = dict[str, VolumeFile]
"""The files of a volume, by path within it."""


def write_files(directory: Path, files: Files, group: int | None = None) -> None:
    """Makes the directory contain exactly these files, in one atomic step. `group` may read them. Raises OSError."""
    if group is not None:
        files = {name: file._replace(mode=file.mode | 0o440) for name, file in files.items()}
    directory.mkdir(parents=True, exist_ok=True)
    data = directory / "..data"
    current = _current_data_directory(directory)
    if current and _read_files(current) == files:
        return
    number = int(current.name.removeprefix("..")) + 1 if current else 1
    fresh = directory / f"..{number}"
    shutil.rmtree(fresh, ignore_errors=True)
    fresh.mkdir()
    for name, file in files.items():
        path = fresh / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch(0o600)  # Not readable by others, even before it has content.
        path.write_bytes(file.content)
        change_owner(path, group, file.owner)
        path.chmod(file.mode)
    scratch = directory / "..data_tmp"
    scratch.unlink(missing_ok=True)
    scratch.symlink_to(fresh.name)
    scratch.replace(data)
    names = {PurePosixPath(name).parts[0] for name in files}
    for entry in os.scandir(directory):
        # A directory is the mount point of another volume.
        if not entry.name.startswith("..") and entry.name not in names and entry.is_symlink():
            Path(entry.path).unlink()
    for name in names:
        link = directory / name
        if not link.is_symlink():
            link.symlink_to(Path("..data") / name)
    if current:
        shutil.rmtree(current, ignore_errors=True)


def change_owner(path: Path, group: int | None, owner: int | None = None) -> None:
    """Changes the owner to the pod's fsGroup or user. Without root this fails, but then containers run as the same
    user.
    """
    if (group, owner) != (None, None):
        with suppress(OSError):
            os.chown(path, -1 if owner is None else owner, -1 if group is None else group)


def _current_data_directory(directory: Path) -> Path | None:
    """Returns the target of `..data`, if this module has created it: a container may have changed the link."""
    data = directory / "..data"
    name = str(data.readlink()) if data.is_symlink() else ""
    is_ours = re.fullmatch(r"\.\.[0-9]+", name) and (directory / name).is_dir() and not (directory / name).is_symlink()
    return directory / name if is_ours else None


def _read_files(directory: Path) -> Files:
    files = {}
    for path in directory.rglob("*"):
        if path.is_file():
            about = path.stat()
            owner = None if about.st_uid == os.geteuid() else about.st_uid
            files[str(path.relative_to(directory))] = VolumeFile(path.read_bytes(), about.st_mode & 0o777, owner)
    return files
