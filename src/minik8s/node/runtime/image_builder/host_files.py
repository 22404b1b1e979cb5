"""Reads the files of this machine as entries of a layer.

Entries have no owner and a fixed time, so that the same files give the same layer on every machine.
"""

import os
import stat
import tarfile
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from msgspec.structs import replace

from minik8s.node.runtime.image_builder.ignore_files import IgnoreFile
from minik8s.node.runtime.image_builder.image_tree import LayerEntry

_PYC_TIME = slice(8, 12)  # in the header of a compiled Python file
_PYC_HEADER_BYTES = 16


def read_entry(path: str | Path, status: os.stat_result | None = None) -> LayerEntry | None:
    """Returns None for a socket or a device. Without `status`, links are followed. Raises OSError."""
    status = status or Path(path).stat()
    mode = stat.S_IMODE(status.st_mode)
    if stat.S_ISREG(status.st_mode):
        stamp = (status.st_size, status.st_mtime_ns, status.st_ctime_ns)
        return LayerEntry(mode=mode, source=os.fspath(path), inode=(status.st_dev, status.st_ino), stamp=stamp)
    if stat.S_ISLNK(status.st_mode):
        return LayerEntry(kind=tarfile.SYMTYPE, mode=0o777, link=os.readlink(path))  # noqa: PTH115 (Path would change it)
    if stat.S_ISDIR(status.st_mode):
        return LayerEntry(kind=tarfile.DIRTYPE, mode=mode)
    return LayerEntry(kind=tarfile.FIFOTYPE, mode=mode) if stat.S_ISFIFO(status.st_mode) else None


def walk(
    directory: str, ignore_files: Sequence[IgnoreFile], left_out: Collection[Path], parts: tuple[str, ...] = ()
) -> Iterator[tuple[tuple[str, ...], LayerEntry]]:
    """Yields what a directory contains, with its path in there, parents first. Raises OSError."""
    with os.scandir(directory) as listing:
        children = sorted(listing, key=lambda child: child.name)
    compiled_times_s = _compiled_times_s(Path(directory, "__pycache__"))
    left_out_names = [path.name for path in left_out if os.fspath(path.parent) == directory]
    for child in children:
        child_parts = (*parts, child.name)
        objectors = [file for file in ignore_files if file.ignores(child_parts)]
        if child.name in left_out_names or not all(file.has_exceptions for file in objectors):
            continue
        status = child.stat(follow_symlinks=False)
        entry = read_entry(child.path, status)
        if entry is None or (objectors and not os.access(child.path, os.R_OK | os.X_OK)):
            continue
        contents = []
        if entry.kind == tarfile.DIRTYPE:
            contents = list(walk(child.path, ignore_files, left_out, child_parts))
        elif (child.name, int(status.st_mtime)) in compiled_times_s and _keeps_compiled_files(parts, ignore_files):
            entry = replace(entry, time_s=int(status.st_mtime))
        if contents or not objectors:
            yield child_parts, entry
            yield from contents


def _compiled_times_s(cache: Path) -> set[tuple[str, int]]:
    """Returns the source files that Python has compiled, each with the time that it had then.

    Such a file keeps its time, or Python would compile it at each start of a container. The time is in the image
    anyway, as a part of the compiled file.
    """
    times_s = set()
    with suppress(OSError):
        for compiled in filter(Path.is_file, cache.iterdir()):
            with compiled.open("rb") as file:
                time_s = int.from_bytes(file.read(_PYC_HEADER_BYTES)[_PYC_TIME], "little")
            times_s.add((f"{compiled.name.partition('.')[0]}.py", time_s))
    return times_s


def _keeps_compiled_files(parts: Sequence[str], ignore_files: Sequence[IgnoreFile]) -> bool:
    return not any(file.ignores((*parts, "__pycache__", "module.pyc")) for file in ignore_files)
