"""Stores volumes and snapshots as files: a directory for each, with its disk and its metadata. Everything blocks.

    ROOT/volumes/ID/disk, about.json      ROOT/snapshots/ID/disk, about.json

A directory is created under a temporary name, which begins with a dot, so every visible one is complete. The id is a
hash of the requested name: a repeated request gets the same one.
"""

import builtins
import contextlib
import json
import os
import shutil
import tempfile
from collections.abc import Iterator
from hashlib import sha256
from pathlib import Path

import msgspec
from msgspec.structs import asdict, replace

from minik8s.node.disks import loop_devices

_DISK = "disk"


class StoredVolume(msgspec.Struct, frozen=True):
    """The metadata of a volume or snapshot of the built-in CSI driver `disks`."""

    id: str
    name: str
    size_bytes: int
    source: str = ""  # the snapshot or volume it was copied from, as `kind/id`
    made_at_s: int = 0


class VolumeStore:
    """Stores the disks of volumes, or of snapshots, with their metadata in a directory. Methods raise OSError."""

    def __init__(self, root: Path, kind: str) -> None:
        self._root = root / kind
        self._prefix = kind[:4]

    def id_for_name(self, name: str) -> str:
        """Returns the id of the volume with that name, whether or not it exists."""
        return f"{self._prefix}-{sha256(name.encode()).hexdigest()[:32]}"

    def get(self, id_: str) -> StoredVolume | None:
        """Returns the volume with that id; None if there is none, even if the id is malformed."""
        try:
            return StoredVolume(**json.loads((self._volume_directory(id_) / "about.json").read_text()))
        except (FileNotFoundError, NotADirectoryError):
            return None

    def list(self) -> builtins.list[StoredVolume]:
        """Returns all volumes, sorted by id."""
        ids = sorted(path.name for path in self._root.iterdir()) if self._root.exists() else []
        return [volume for id_ in ids if not id_.startswith(".") and (volume := self.get(id_))]

    def disk_path(self, id_: str) -> Path:
        """Returns the file that contains the disk."""
        return self._volume_directory(id_) / _DISK

    def create(self, about: StoredVolume, content: Path | None = None) -> None:
        """Creates a volume, with a copy of the disk `content` or empty. Its file uses space only as it is written."""
        place, scratch = self._volume_directory(about.id), self._root / f".{about.id}"
        shutil.rmtree(scratch, ignore_errors=True)
        scratch.mkdir(parents=True, mode=0o700)
        disk = scratch / _DISK
        try:
            if content:
                loop_devices.snapshot_disk(content, disk)
            disk.touch(0o600)
            os.truncate(disk, about.size_bytes)
            _write_metadata(scratch / "about.json", about)
            scratch.rename(place)
        except OSError:
            shutil.rmtree(scratch, ignore_errors=True)  # A partial copy would keep a full disk full.
            raise

    def grow(self, about: StoredVolume, size_bytes: int) -> None:
        """Grows a disk to this size. The caller has to resize its device."""
        disk = self.disk_path(about.id)
        # An earlier attempt may have grown the file before it failed, and pods may have written there.
        os.truncate(disk, max(size_bytes, disk.stat().st_size))
        scratch = self._volume_directory(about.id) / ".about.json"
        _write_metadata(scratch, replace(about, size_bytes=size_bytes))
        scratch.replace(self._volume_directory(about.id) / "about.json")

    def delete(self, id_: str) -> None:
        """Deletes a volume, if it exists."""
        place = self._volume_directory(id_)
        if place.exists():
            scratch = self._root / f".gone-{id_}"
            place.rename(scratch)
            shutil.rmtree(scratch)

    def free_bytes(self) -> int:
        """Returns the space that is available for more disks."""
        self._root.mkdir(parents=True, exist_ok=True, mode=0o700)
        file_system = os.statvfs(self._root)
        return file_system.f_bavail * file_system.f_frsize

    def _volume_directory(self, id_: str) -> Path:
        # Ids come from PersistentVolumes, which users write: they must not lead to other directories.
        return self._root / (id_ if id_.isascii() and id_.replace("-", "").isalnum() else "no-such-id")


def _write_metadata(file: Path, about: StoredVolume) -> None:
    """Writes the file and syncs it to disk: otherwise it could be empty after a power failure."""
    with file.open("w") as target:
        target.write(json.dumps(asdict(about)))
        target.flush()
        os.fsync(target.fileno())


def delete_leftover_temp_files(root: Path) -> None:
    """Deletes the temporary directories of a driver that was killed."""
    for place in root.glob("*/.*"):
        if place.is_dir():
            shutil.rmtree(place)
        else:
            place.unlink()


@contextlib.contextmanager
def consistent_disk_copy(file: Path) -> Iterator[Path]:
    """Yields a consistent copy of a disk for backups, while pods may write to it. Other files are used as they are.

    Raises OSError.
    """
    if file.name != _DISK:
        yield file
        return
    # The temporary file has no name, so that neither a starting driver deletes it nor another backup writes to it.
    with tempfile.TemporaryFile(dir=file.parent.parent) as target:
        copy = Path(f"/proc/{os.getpid()}/fd/{target.fileno()}")
        is_used = None
        # A pod may have started to write during the first copy.
        while is_used != (is_used := bool(loop_devices.find_device(file))):
            try:
                loop_devices.snapshot_disk(file, copy)
            except OSError:
                file.stat()  # Raises FileNotFoundError if the volume was deleted meanwhile.
                raise
        yield copy
