"""Keeps a series of backups in a directory: names and numbers the next one, and deletes old ones.

Only the UID and the origin in a backup say to which cluster it belongs, and its number says when it was made. Another
cluster can get the same name, a copy of a directory can have the same UID, and the clock can be set back.
"""

import os
import re
from contextlib import suppress
from pathlib import Path

import msgspec

from minik8s.cluster.backups import contents
from minik8s.cluster.backups.archive import ArchiveError
from minik8s.cluster.backups.backup import PART_SUFFIX, backup_file_name, backup_name_pattern, backups_to_delete
from minik8s.cluster.directory.identity import cluster_uid
from minik8s.kit.process.file_locks import is_locked


class _BackupLabel(msgspec.Struct, frozen=True):
    """The cluster of a backup, and the backup's place in the series of that cluster."""

    uid: str
    origin: str
    number: int
    has_volumes: bool


class BackupFolder:
    """The backups in a directory that are named after one cluster. Methods raise OSError."""

    def __init__(self, path: Path, cluster_name: str, passphrase: str = "") -> None:
        self._path = path
        self._cluster_name = cluster_name
        self._passphrase = passphrase
        # By name and time of the last change. Opening a backup derives its key, which is slow on purpose.
        self._labels: dict[tuple[str, int], _BackupLabel | None] = {}

    def next_file(self, now_s: float) -> Path:
        """Return the path for a new backup, which replaces no other one."""
        while os.path.lexists(file := self._path / backup_file_name(self._cluster_name, now_s)):
            now_s += 1
        return file

    def next_number(self, uid: str, *, reads_all: bool) -> int:
        """Return the number for a new backup of the cluster with this UID.

        With `reads_all`, it follows the highest number. Otherwise it follows that of the last backup by name, which is
        faster, as fewer backups are opened.
        """
        labels = (self._read_label(name) for name in reversed(self._names()))
        numbers = (label.number for label in labels if label and label.uid == uid)
        last_number = max(numbers, default=0) if reads_all else next(numbers, 0)
        return last_number + 1

    def delete_old_backups(self, uid: str, keep: int, just_made: Path) -> list[str]:
        """Keep the newest backups of a cluster. Returns the names of the backups that are not known to be its own.

        Backups with and without volumes are separate series, and only that of `just_made` is shortened.
        """
        labels = {name: self._read_label(name) for name in self._names()}
        own_labels = {name: label for name, label in labels.items() if label and label.uid == uid}
        new_label = own_labels.get(just_made.name)
        origins = ("", new_label.origin) if new_label else ()
        own_labels = {name: label for name, label in own_labels.items() if label.origin in origins}
        numbers = {}  # of the backups in the same series as the new one, by name
        for name, label in own_labels.items():
            if new_label and label.has_volumes == new_label.has_volumes:
                numbers[name] = label.number
        for name in backups_to_delete(numbers, self._cluster_name, keep, newest=just_made.name, numbers=numbers):
            (self._path / name).unlink(missing_ok=True)

        # Forget the cached labels of files that are no longer listed.
        self._labels = {(name, ctime): label for (name, ctime), label in self._labels.items() if name in labels}
        return [name for name in labels if name not in own_labels and (self._path / name).exists()]

    def delete_abandoned_parts(self) -> None:
        """Delete the half-written files of backups that were killed."""
        for name in self._names(PART_SUFFIX):
            with suppress(OSError):  # It is another user's, or has just been completed.
                if not is_locked(self._path / name):
                    (self._path / name).unlink()

    def _names(self, suffix: str = "") -> list[str]:
        pattern = backup_name_pattern(self._cluster_name) + re.escape(suffix)
        return sorted(path.name for path in self._path.glob("*") if re.fullmatch(pattern, path.name))

    def _read_label(self, name: str) -> _BackupLabel | None:
        """Return the label of a backup; None if the file cannot be read or decrypted."""
        file = self._path / name
        try:
            key = (name, file.stat().st_ctime_ns)
            if key not in self._labels:
                self._labels[key] = _label_of(file, self._passphrase)
        except OSError:
            return None
        return self._labels[key]


def _label_of(file: Path, passphrase: str) -> _BackupLabel | None:
    try:
        with file.open("rb") as source:
            saved = contents.read_backup_contents(source, passphrase)
            has_volumes = any(name == contents.VOLUMES for name, _ in saved.parts)
    except ArchiveError:
        return None
    uid = cluster_uid(saved.cluster, saved.keys.get("ca.crt", b""))
    return _BackupLabel(uid=uid, origin=saved.about.origin, number=saved.about.number, has_volumes=has_volumes)
