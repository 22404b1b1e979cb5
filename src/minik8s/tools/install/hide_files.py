"""Runs a command that cannot read some files, by Landlock: `hide_files.py FILE… -- COMMAND…`.

This is for machines without user namespaces. Landlock can only allow, so everything beside the way to the files is
allowed. Entries that are created later in a directory on that way cannot be read either. If the kernel lacks Landlock,
the command runs with all files. This program may only import the standard library.
"""

import ctypes
import os
import signal
import struct
import sys
from collections.abc import Collection, Iterator
from contextlib import suppress
from pathlib import Path

_CREATE_RULESET, _ADD_RULE, _RESTRICT_SELF = 444, 445, 446  # the same on all architectures
_ASK_FOR_VERSION = 1
_PATH_BENEATH = 1
_READ_FILE = 1 << 2
_REFER = 1 << 13  # Without this right, which version 2 has brought, no file could move to another directory.
_PR_SET_NO_NEW_PRIVS = 38


def can_hide_files() -> bool:
    """Whether the kernel has a version of Landlock that suffices."""
    return bool(ctypes.CDLL(None).syscall(_CREATE_RULESET, None, 0, _ASK_FOR_VERSION) >= 2)


def hide(files: Collection[Path]) -> None:
    """Keep this process and its children from reading the files, whose paths have no links. Raises OSError."""
    libc = ctypes.CDLL(None, use_errno=True)
    handled = struct.pack("Q", _READ_FILE | _REFER)
    ruleset = libc.syscall(_CREATE_RULESET, handled, len(handled), 0)
    for entry in _other_entries(files):
        with suppress(OSError):  # It has gone, or is out of the user's reach.
            rights = _READ_FILE | _REFER if entry.is_dir() else _READ_FILE
            descriptor = os.open(entry, os.O_PATH | os.O_NOFOLLOW)
            libc.syscall(_ADD_RULE, ruleset, _PATH_BENEATH, struct.pack("=Qi", rights, descriptor), 0)
            os.close(descriptor)
    if libc.prctl(_PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or libc.syscall(_RESTRICT_SELF, ruleset, 0):
        raise OSError(ctypes.get_errno(), "cannot hide the kubeconfig")
    os.close(ruleset)


def _other_entries(files: Collection[Path]) -> Iterator[Path]:
    """Yield the entries of the directories above the files that do not lead to one of these."""
    directories = {parent for file in files for parent in file.parents}
    for directory in directories:
        with suppress(OSError):
            yield from {*directory.iterdir()} - directories - {*files}


def main(arguments: list[str]) -> None:
    """Hide the files, and execute the command. Raises OSError."""
    separator = arguments.index("--")
    if can_hide_files():
        hide([Path(name) for name in arguments[:separator]])
    for number in (signal.SIGPIPE, signal.SIGXFSZ):  # Python ignores them, and the command would inherit that.
        signal.signal(number, signal.SIG_DFL)
    command = arguments[separator + 1 :]
    os.execvp(command[0], command)  # noqa: S606 - the user's own command


if __name__ == "__main__":
    try:
        main(sys.argv[1:])
    except OSError as error:
        sys.exit(f"cannot start the program: {error}")
