"""Tells how far a backup or a restore has got. Another thread may read it."""

import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import BinaryIO

_MB = 1_000_000


class BackupProgress:
    """The current step, as one line of text."""

    def __init__(self) -> None:
        self._describe: Callable[[], str] = str

    def __str__(self) -> str:
        with suppress(OSError, ValueError):  # The file that was being read is closed.
            return self._describe()
        return ""

    def show(self, step: str) -> None:
        """Show a step whose size is unknown."""
        self._describe = lambda: step

    def count(self, step: str, pieces: Iterable[bytes]) -> Iterator[bytes]:
        """Yield the pieces, and show their size so far."""
        size_bytes = 0

        def describe() -> str:
            return f"{step}: {size_bytes / _MB:.1f} MB"

        for piece in pieces:
            size_bytes += len(piece)
            self._describe = describe
            yield piece

    def follow(self, step: str, file: BinaryIO) -> None:
        """Show how much of a file has been read."""
        size_bytes = os.fstat(file.fileno()).st_size
        self._describe = lambda: (
            f"{step}: {os.lseek(file.fileno(), 0, os.SEEK_CUR) / _MB:.1f} of {size_bytes / _MB:.1f} MB"
        )
