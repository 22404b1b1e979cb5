"""Turns this process into a program of the user that runs in a cluster's network.

The program takes the place of the process, so it has its terminal, gets its signals, and gives it its exit code. It
keeps the user, the files and the processes of the machine.
"""

import os
import signal
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NoReturn

from minik8s.kit.linux import kernel
from minik8s.kit.linux.privileges import is_namespace_root


class UserIdentity:
    """The user and group of this process, which it can get back after it was root of a user namespace."""

    def __init__(self) -> None:
        self._uid = os.geteuid()
        self._gid = os.getegid()

    @property
    def is_root(self) -> bool:
        return self._uid == 0

    def restore(self) -> None:
        """Give up the privileges of the namespace, so that the program cannot change the cluster. Raises OSError."""
        if self.is_root:  # Root has entered no user namespace.
            return
        inner_uid, inner_gid = os.geteuid(), os.getegid()
        os.unshare(os.CLONE_NEWUSER)
        _map_ids(f"{self._uid} {inner_uid} 1", f"{self._gid} {inner_gid} 1")


def enter_network(holder: int) -> None:
    """Move this process to the network of another one, and give it mounts of its own. Raises OSError."""
    kinds = ("net",) if is_namespace_root() else ("user", "net")
    for descriptor in [os.open(f"/proc/{holder}/ns/{kind}", os.O_RDONLY) for kind in kinds]:
        os.setns(descriptor)
    separate_mounts()


def separate_mounts() -> None:
    """Give this process mounts of its own, which still follow those of the machine. Raises OSError."""
    os.unshare(os.CLONE_NEWNS)
    kernel.mount("", "/", flags=kernel.MS_REC | kernel.MS_SLAVE)


def user_environment() -> dict[str, str]:
    """Return the environment without the LC_CTYPE that Python sets in the locale C (PEP 538). Raises OSError."""
    environment = {name: value for name, value in os.environ.items() if name != "LC_CTYPE"}
    for entry in Path("/proc/self/environ").read_bytes().split(b"\0"):
        name, _, value = os.fsdecode(entry).partition("=")
        if name == "LC_CTYPE":
            environment[name] = value
    return environment


def execute(command: Sequence[str], environment: Mapping[str, str]) -> NoReturn:
    """Replace this process by a command. Raises OSError."""
    for number in (signal.SIGPIPE, signal.SIGXFSZ):  # Python ignores them, and the command would inherit that.
        signal.signal(number, signal.SIG_DFL)
    os.execvpe(command[0], list(command), environment)  # noqa: S606 (the user's own command)


def _map_ids(users: str, groups: str) -> None:
    kernel.allow_proc_inspection()
    for name, text in (("setgroups", "deny"), ("uid_map", users), ("gid_map", groups)):
        Path("/proc/self", name).write_text(text)
