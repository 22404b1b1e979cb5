"""Gives a file of the machine another content within a mount namespace, even after the machine has replaced it.

A mount on the file itself would not last: Linux removes it when the machine renames a new file to that name. So a
tmpfs takes the place of the file's directory, and its other entries lead to the machine's.
"""

import os
import tempfile
from pathlib import Path

from minik8s.kit.linux import kernel

_ORIGINAL = ".machine"


def shadow_file(file: Path, text: str) -> None:
    """Replaces a file in this mount namespace. Later entries of its directory are not visible. Raises OSError."""
    file = file.resolve()
    directory = file.parent
    original = directory / _ORIGINAL
    descriptor = os.open(directory, os.O_PATH | os.O_CLOEXEC)
    try:
        kernel.mount("tmpfs", directory, "tmpfs")
        directory.chmod(0o755)
        original.mkdir()
        kernel.mount(f"/proc/self/fd/{descriptor}", original, flags=kernel.MS_BIND | kernel.MS_REC)
    finally:
        os.close(descriptor)
    kernel.unmount_topmost_mount(original)  # The recursive mount has copied the tmpfs, too.
    file.write_text(text)
    file.chmod(0o644)
    for entry in original.iterdir():
        if entry.name not in (file.name, _ORIGINAL):
            _pass_through(entry, directory / entry.name)
    # The user cannot write the machine's directory, so a pod with a hostPath volume must not write this one.
    kernel.mount("tmpfs", directory, flags=kernel.MS_REMOUNT | kernel.MS_RDONLY)


def cover_file(file: Path, content: bytes) -> None:
    """Replaces a file by one of this user, in this mount namespace, until the machine replaces it. Raises OSError."""
    with tempfile.NamedTemporaryFile(prefix="minik8s-", buffering=0) as cover:
        cover.write(content)
        os.fchmod(cover.fileno(), 0o644)
        kernel.mount(cover.name, file, flags=kernel.MS_BIND)


def is_link_on_machine(path: Path) -> bool:
    """Returns whether a path is a symbolic link, other than those that `shadow_file` has made."""
    return path.is_symlink() and path.readlink() != Path(_ORIGINAL, path.name)


def _pass_through(entry: Path, stand_in: Path) -> None:
    if entry.is_symlink():
        stand_in.symlink_to(entry.readlink())
    elif entry.is_dir():
        # With a link to the directory, relative links within it would lead elsewhere.
        stand_in.mkdir()
        kernel.mount(entry, stand_in, flags=kernel.MS_BIND | kernel.MS_REC)
    else:
        # Unlike a mount, a link leads to the new file when the machine replaces it.
        stand_in.symlink_to(Path(_ORIGINAL, entry.name))
