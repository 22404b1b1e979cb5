"""Makes a container's file system the root of its mount namespace, and sets its host name.

`enter_rootfs.py ROOTFS HOSTNAME_FILE` runs in the namespaces of a container, as a child of the shell that becomes its
program. It makes the system calls itself, as minimal installations lack the programs pivot_root and hostname. It may
only import the standard library, and runs at the start of each container, so it imports little.
"""

import ctypes
import os
import sys

_MNT_DETACH = 2
_LIBC = ctypes.CDLL(None, use_errno=True)


def _set_hostname(path: str) -> None:
    try:
        with open(path, "rb") as file:  # noqa: PTH123 - The import of pathlib takes longer than all the rest.
            name = file.read().strip()
    except FileNotFoundError:  # The pod has the machine's name.
        return
    _LIBC.sethostname(name, ctypes.c_size_t(len(name)))  # Where this is refused, the volumes still work.


def _pivot_root(rootfs: str) -> None:
    """Changes the root of all processes in this mount namespace. Raises OSError."""
    os.chdir(rootfs)
    # The old root is put on top of the new one, from where it is unmounted.
    if _LIBC.pivot_root(b".", b".") or _LIBC.umount2(b".", _MNT_DETACH):
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))


if __name__ == "__main__":
    _set_hostname(sys.argv[2])
    try:
        _pivot_root(sys.argv[1])
    except OSError as error:
        sys.exit(f"cannot enter the container's file system: {error.strerror}")
    os._exit(0)  # This saves the time of Python's clean-up.
