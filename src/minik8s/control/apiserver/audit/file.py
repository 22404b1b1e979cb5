"""The audit log file: appends lines, rotates the file, and deletes old ones. Blocking.

Called by `log` in a thread. Only the owner can read the files. A full file is renamed, for example to
`audit-2026-11-20T22-30-00.000.log`.
"""

import os
import re
import sys
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path

import msgspec

_MEBIBYTE = 1024 * 1024
_TIME_FORMAT = "%Y-%m-%dT%H-%M-%S"
_CLOSED = -1  # in place of a file descriptor


class AuditFileConfig(msgspec.Struct, frozen=True):
    """The path of the audit log, and the limits for rotation. As kube-apiserver's flags; 0 is no limit."""

    path: str  # "-" is standard output, which is not rotated
    size_mb_max: int = 100
    backups_max: int = 0
    age_days_max: int = 0


class AuditFile:
    """Writes, rotates and deletes the audit log files. All methods raise OSError."""

    def __init__(self, config: AuditFileConfig) -> None:
        self._config = config
        self._path = Path(config.path)
        self._is_stdout = config.path == "-"
        self._descriptor = _CLOSED
        self._size_bytes = 0

    def open(self) -> None:
        """Opens the file, so that errors appear at start."""
        if self._is_stdout:
            self._descriptor = sys.stdout.fileno()
            return
        self._path.parent.mkdir(parents=True, exist_ok=True)
        self._descriptor = os.open(self._path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
        os.fchmod(self._descriptor, 0o600)
        self._size_bytes = os.fstat(self._descriptor).st_size

    def write(self, lines: bytes, now_s: float) -> None:
        """Appends whole lines, and rotates the file before it becomes too large."""
        if self._descriptor == _CLOSED:
            self.open()
        if self._needs_rotation(len(lines)):
            self._rotate_file(now_s)
        view = memoryview(lines)
        while view:
            written = os.write(self._descriptor, view)
            self._size_bytes += written
            view = view[written:]

    def close(self) -> None:
        """Closes the file, if it is open."""
        if self._descriptor != _CLOSED and not self._is_stdout:
            os.close(self._descriptor)
        self._descriptor = _CLOSED

    def _needs_rotation(self, added_bytes: int) -> bool:
        """Whether a write would exceed the size limit. An empty file takes any write, as a new one would be no help."""
        limit_bytes = self._config.size_mb_max * _MEBIBYTE
        if self._is_stdout or not limit_bytes or not self._size_bytes:
            return False
        return self._size_bytes + added_bytes > limit_bytes

    def _rotate_file(self, now_s: float) -> None:
        self.close()
        now = datetime.fromtimestamp(now_s, UTC)
        stamp = f"{now.strftime(_TIME_FORMAT)}.{now.microsecond // 1000:03d}"
        self._path.rename(self._path.with_name(f"{self._path.stem}-{stamp}{self._path.suffix}"))
        self.open()
        for backup in self._expired_backups(now):
            with suppress(FileNotFoundError):
                backup.unlink()

    def _expired_backups(self, now: datetime) -> list[Path]:
        """Returns the rotated files beyond the limits on number and age."""
        # audit-2026-11-20T22-30-00.000
        backup_name = re.compile(rf"{re.escape(self._path.stem)}-(\d{{4}}-\d\d-\d\dT\d\d-\d\d-\d\d)\.\d{{3}}")
        rotated_at = {}
        for path in self._path.parent.glob(f"*{self._path.suffix}"):
            if match := backup_name.fullmatch(path.stem):
                rotated_at[path] = datetime.strptime(match[1], _TIME_FORMAT).replace(tzinfo=UTC)
        newest_first = sorted(rotated_at, key=lambda path: path.name, reverse=True)

        expired = newest_first[self._config.backups_max :] if self._config.backups_max else []
        if self._config.age_days_max:
            oldest = now - timedelta(days=self._config.age_days_max)
            expired += [path for path in newest_first if rotated_at[path] < oldest]
        return expired
