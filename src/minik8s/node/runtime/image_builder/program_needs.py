"""Asks this machine what its programs need in an image: shared libraries, and the further names of busybox."""

import re
import subprocess
from pathlib import Path

import msgspec

from minik8s.node.runtime.errors import operation_failed

_TIMEOUT_S = 30
_FOUND = re.compile(r"(/\S+) \(0x")  # in the output of ldd: libc.so.6 => /lib/libc.so.6 (0x00007f3a)
_NOT_FOUND = re.compile(r"(\S+) => not found")


class SharedLibraries(msgspec.Struct, frozen=True):
    """What programs load at their start, including the loader. Static programs and scripts load nothing."""

    paths: list[Path] = []
    missing_names: list[str] = []  # those that this machine does not have

    @property
    def default_directory(self) -> Path | None:
        """A directory that the loader searches without /etc/ld.so.cache: that of the C library."""
        return next((path.parent for path in self.paths if path.name == "libc.so.6"), None)


def shared_libraries(*programs: str | Path) -> SharedLibraries:
    """Returns the libraries of programs, or of other libraries. Raises CriCallError and OSError."""
    output = _command_output("ldd", *map(str, programs)) if programs else ""
    return SharedLibraries(sorted(set(map(Path, _FOUND.findall(output)))), _NOT_FOUND.findall(output))


def busybox_applets(program: Path) -> list[str]:
    """Returns the names of the commands that a program provides if it is busybox. Raises CriCallError and OSError."""
    if program.name != "busybox":
        return []
    return [name for name in _command_output(str(program), "--list").split() if name != "busybox"]


def _command_output(*command: str) -> str:
    try:
        result = subprocess.run(command, capture_output=True, timeout=_TIMEOUT_S, check=False)
    except subprocess.TimeoutExpired:
        raise operation_failed(f"{command[0]} has not answered within {_TIMEOUT_S} s") from None
    return result.stdout.decode(errors="surrogateescape")
