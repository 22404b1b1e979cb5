"""The record of what a disk has held, `content.json` beside it. It alone allows a disk to be formatted.

What is on a disk cannot decide that: an unknown format, or a copy that was lost, looks like nothing. Disks of release
0.4.0 and earlier have no record. Functions block, and raise OSError.
"""

import errno
import os
from pathlib import Path

import msgspec

from minik8s.kit.linux import durable_files

FORMAT = 1
_NAME = "content.json"
_PIECE_BYTES = 1 << 20


class DiskContent(msgspec.Struct, frozen=True, kw_only=True):
    """What is known about the content of a disk."""

    format: int = FORMAT
    is_new: bool = False  # No pod has had it, nor the disk that it is a copy of.
    fitted_bytes: int = 0  # the size of the disk when its file system was made or grown, which can be a little smaller
    is_growing: bool = False  # An unmounted file system is being grown, or that was interrupted.


def read(disk: Path, *, is_copy: bool) -> DiskContent:
    """Returns the record of a disk. One without a record counts as new unless it `is_copy`, or has any data."""
    file = disk.with_name(_NAME)
    try:
        content = msgspec.json.decode(file.read_bytes(), type=DiskContent)
    except FileNotFoundError:
        content = DiskContent(is_new=not is_copy)
    except msgspec.MsgspecError:
        content = DiskContent()
    if content.format > FORMAT:
        raise OSError(f"{file} has format {content.format}: install the release that wrote it, or a later one")
    # An earlier release may have used the disk since the record was written.
    return msgspec.structs.replace(content, is_new=content.is_new and _has_only_zeros(disk))


def write(disk: Path, content: DiskContent) -> None:
    """Replaces the record of a disk, and syncs it."""
    durable_files.replace_file(disk.with_name(_NAME), msgspec.json.encode(content))


def _has_only_zeros(disk: Path) -> bool:
    with disk.open("rb", buffering=0) as file:
        while True:
            try:
                file.seek(file.tell(), os.SEEK_DATA)
            except OSError as error:
                if error.errno != errno.ENXIO:
                    raise
                return True  # The rest is a hole.
            piece = file.read(_PIECE_BYTES)
            if piece.count(0) < len(piece):
                return False
