"""Copies the standard input and pipes into files. They can be read only once, and Helm reads its input many times."""

import sys
import tempfile
from collections.abc import Iterable
from pathlib import Path

from minik8s.tools.install.errors import InstallError

_STANDARD_INPUT = (Path("-"), Path("/dev/stdin"), Path("/dev/fd/0"), Path("/proc/self/fd/0"))
_DESCRIPTOR_FOLDERS = (Path("/dev/fd"), Path("/proc/self/fd"))


class StreamCopies:
    """The copies of one command, in a directory. A stream that is named twice has the same contents both times."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._copies: dict[Path, Path] = {}

    def file(self, path: Path) -> Path:
        """Return the copy of a stream, and any other path as it is. Raises InstallError."""
        if not is_stream(path):
            return path
        stream = Path("stdin") if path in _STANDARD_INPUT else path
        if stream not in self._copies:
            try:
                content = sys.stdin.buffer.read() if path in _STANDARD_INPUT else path.read_bytes()
                copy = Path(tempfile.mkdtemp(dir=self._directory), stream.name)
                copy.write_bytes(content)
            except OSError as error:
                raise InstallError(f"cannot read {path}: {error.strerror}") from error
            self._copies[stream] = copy
        return self._copies[stream]

    def files(self, paths: Iterable[Path]) -> list[Path]:
        """Like `file`, for several paths."""
        return [self.file(path) for path in paths]

    def file_assignments(self, text: str) -> str:
        """Like `file`, for the paths in a value of Helm's `--set-file`, such as `a=a.txt,b=/dev/stdin`."""
        assignments = []
        for assignment in text.split(","):
            key, _, path = assignment.partition("=")
            assignments.append(f"{key}={self.file(Path(path))}" if is_stream(Path(path)) else assignment)
        return ",".join(assignments)


def is_stream(path: Path) -> bool:
    """Whether another process, or a second reader, would not get the contents of a path."""
    return path in _STANDARD_INPUT or path.parent in _DESCRIPTOR_FOLDERS or path.is_fifo()
