"""Records processes in files, so that a later runtime finds them, and never mistakes another process for them.

A record is the process's line of /proc/PID/stat, which a shell can write, followed by "boot=ID". A PID is used again,
but not with the same start time in the same boot. Records of release 0.5 and before have no boot ID.
"""

import functools
from pathlib import Path

import msgspec

# Positions in /proc/PID/stat after the command name.
_STATE = 0
_START_TICKS = 19
_ENDED_STATES = ("Z", "X")


class ProcessIdentity(msgspec.Struct, frozen=True):
    """A process that was started since the machine booted."""

    pid: int
    start_ticks: int  # clock ticks since boot

    def is_alive(self) -> bool:
        """Returns whether the process is running. Zombies do not count."""
        return read_process_identity(Path(f"/proc/{self.pid}/stat")) == self


def read_process_identity(path: Path) -> ProcessIdentity | None:
    """Reads a record, or /proc/PID/stat. Returns None if it is missing, or that of a zombie or of an earlier boot."""
    try:
        text = path.read_text(errors="replace")
    except OSError:
        return None
    pid_and_name, _, after_name = text.rpartition(")")  # The name in parentheses may contain any bytes.
    fields = after_name.split()
    if len(fields) <= _START_TICKS or fields[_STATE] in _ENDED_STATES:
        return None
    if fields[-1].startswith("boot=") and fields[-1] != f"boot={boot_id()}":
        return None
    pid, _, _ = pid_and_name.partition(" ")
    return ProcessIdentity(int(pid), int(fields[_START_TICKS]))


def write_process_identity(path: Path, stat: bytes) -> None:
    """Records the process with this line of /proc/PID/stat. Raises OSError."""
    path.write_bytes(stat + f"boot={boot_id()}\n".encode())


@functools.cache
def boot_id() -> str:
    """Returns the random ID that the kernel chooses at each boot."""
    return Path("/proc/sys/kernel/random/boot_id").read_text().strip()
