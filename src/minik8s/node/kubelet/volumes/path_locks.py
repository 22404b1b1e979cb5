"""Keeps two kubelets of a machine from changing the records of overlapping paths at once, for shared_host_paths.py.

A kubelet locks the path itself exclusively, and each path around it shared. So one that is paused with its locks delays
no volume at an unrelated path. The kernel ends the locks with the kubelet.
"""

import fcntl
import hashlib
import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from minik8s.node.kubelet.peer_roots import peer_roots
from minik8s.node.kubelet.volumes.host_path_records import DIRECTORY


class PathLockedError(Exception):
    """Another mount is changing the records of an overlapping path."""


@contextmanager
def locking_path(root: Path, path: Path) -> Iterator[None]:
    """Locks a path for the kubelet with the directory `root`. Blocking. Raises PathLockedError and OSError."""
    first_root = min([root, *peer_roots(root)])
    # That directory stands for `/`. A kubelet of release 0.9.0 locks it exclusively, for any path.
    modes = {first_root: fcntl.LOCK_SH}
    try:
        for part in (*reversed(path.parents[:-1]), path):
            modes[_lock_file(first_root, part)] = fcntl.LOCK_EX if part == path else fcntl.LOCK_SH
    except OSError:  # The disk is full.
        modes = {first_root: fcntl.LOCK_EX}

    with ExitStack() as locks:
        for file, mode in modes.items():
            descriptor = os.open(file, os.O_RDONLY)
            locks.callback(os.close, descriptor)
            try:
                fcntl.flock(descriptor, mode | fcntl.LOCK_NB)
            except BlockingIOError:
                raise PathLockedError from None
        yield


def _lock_file(root: Path, path: Path) -> Path:
    file = root / DIRECTORY / f"lock-{hashlib.sha256(bytes(path)).hexdigest()}"
    file.touch()
    return file
