"""Fills a sandbox's root directory with the machine's entries, so that its mount points change nothing there."""

import os
import re
from collections.abc import Iterator, Mapping
from pathlib import Path

# The machine's consoles are half of the entries in /dev, and would have to be mounted one by one.
_CONSOLE = re.compile(r"/dev/(tty|vcs[au]?)[0-9]+")


def mirror_host_directory(source: Path, place: Path, rooms: Mapping[Path, bool]) -> Iterator[tuple[Path, Path]]:
    """Fills `place` with the entries of the host's directory `source`, if it exists.

    Yields the mounts: source and target.

    `rooms` are the mount points below `source`, with whether each is a directory.
    """
    place.mkdir(exist_ok=True)
    mount_points_by_entry: dict[str, dict[Path, bool]] = {}
    for mount_point, is_directory in rooms.items():
        name = mount_point.relative_to(source).parts[0]
        mount_points_by_entry.setdefault(name, {})[mount_point] = is_directory

    entries: dict[str, os.DirEntry[str]] = {}
    if os.access(source, os.R_OK | os.X_OK) and source.is_dir():
        place.chmod(source.stat().st_mode & 0o1777 | 0o700)  # the host's mode, but the owner can always fill it
        entries = {entry.name: entry for entry in os.scandir(source) if not _CONSOLE.fullmatch(entry.path)}

    for name in entries.keys() | mount_points_by_entry.keys():
        original = source / name
        mirror = place / name
        entry = entries.get(name, original)  # A listed entry knows its type without a system call.
        mount_points = mount_points_by_entry.get(name, {})
        if len(mount_points) == 1 and original in mount_points:  # A volume takes the place of this entry.
            _create_mount_point(mirror, is_directory=mount_points[original])
        elif name in entries and entry.is_symlink():
            mirror.symlink_to(original.readlink())
        elif not all(map(os.path.exists, mount_points)):  # A mount point must be created within it.
            mount_points.pop(original, None)
            yield from mirror_host_directory(original, mirror, mount_points)
        elif os.access(entry, os.F_OK):  # The host's entry is mounted as it is.
            if entry.is_dir():
                mirror.mkdir(exist_ok=True)
            else:
                mirror.touch()
            yield original, mirror


def _create_mount_point(path: Path, *, is_directory: bool) -> None:
    if path.exists():
        return
    path.parent.mkdir(parents=True, exist_ok=True)
    if is_directory:
        path.mkdir()
    else:
        path.touch()
