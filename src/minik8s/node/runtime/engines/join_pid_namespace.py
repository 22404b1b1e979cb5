"""Runs a command in the PID namespace of another container of the same user, with the right to mount file systems.

The command line is `join_pid_namespace.py PID COMMAND…`. It replaces nsenter of util-linux, which loses this right for
users other than root. The command's child processes are in the PID namespace of process PID. It may only import the
standard library.
"""

import ctypes
import os
import signal
import sys
from pathlib import Path

_CLONE_NEWUSER = 0x10000000
_CLONE_NEWPID = 0x20000000
_PR_CAP_AMBIENT = 47
_PR_CAP_AMBIENT_RAISE = 2
_CAPABILITY_VERSION_3 = 0x20080522


def join_namespaces(pid: int) -> None:
    """Enters the namespaces and keeps the capabilities across execve. Raises OSError."""
    libc = ctypes.CDLL(None, use_errno=True)

    def call(name: str, *arguments: object) -> None:
        if getattr(libc, name)(*arguments) != 0:
            number = ctypes.get_errno()
            raise OSError(number, f"{name}: {os.strerror(number)}")

    kinds = {"user": _CLONE_NEWUSER, "pid": _CLONE_NEWPID}
    files = {kind: os.open(f"/proc/{pid}/ns/{name}", os.O_RDONLY | os.O_CLOEXEC) for name, kind in kinds.items()}
    for kind, file in files.items():
        call("setns", file, kind)
    # All effective, permitted and inheritable capabilities, in two 32-bit words.
    everything = (ctypes.c_uint32 * 6)(*[0xFFFFFFFF] * 6)
    call("capset", (ctypes.c_uint32 * 2)(_CAPABILITY_VERSION_3, 0), everything)
    for capability in range(int(Path("/proc/sys/kernel/cap_last_cap").read_text()) + 1):
        call("prctl", _PR_CAP_AMBIENT, _PR_CAP_AMBIENT_RAISE, capability, 0, 0)


if __name__ == "__main__":
    try:
        join_namespaces(int(sys.argv[1]))
    except OSError as error:
        sys.exit(f"cannot join process {sys.argv[1]}: {error}")
    os.unsetenv("LD_LIBRARY_PATH")  # It is for Python, and not for the machine's tools.
    for ignored_by_python in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(ignored_by_python, signal.SIG_DFL)
    os.execv(sys.argv[2], sys.argv[2:])  # noqa: S606 (a command line that namespace.py has made)
