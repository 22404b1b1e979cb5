"""Reads what is added to a log."""

from pathlib import Path


class LogTailer:
    """A log that grows, and that is renamed and begun again when it is full."""

    def __init__(self, path: Path, *, from_start: bool = False) -> None:
        """Starts at the present end of the file, or with `from_start` at its first line."""
        self._path = path
        self._inode = 0
        self._offset = 0
        if path.exists() and not from_start:
            status = path.stat()
            self._inode = status.st_ino
            self._offset = status.st_size

    def new_lines(self) -> list[bytes]:
        """Return the complete lines that were added since the last call."""
        try:
            with self._path.open("rb") as file:
                inode = self._path.stat().st_ino
                if inode != self._inode:
                    self._inode = inode
                    self._offset = 0
                file.seek(self._offset)
                content = file.read()
        except FileNotFoundError:
            return []
        complete = content[: content.rfind(b"\n") + 1]
        self._offset += len(complete)
        return complete.splitlines()
