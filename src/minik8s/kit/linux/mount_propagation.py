"""Makes a directory propagate mounts, so that the mounts of a container become visible to others.

CSI drivers run in containers and mount volumes below the kubelet's directory, with mountPropagation Bidirectional. For
that, the mount that contains the directory must be shared. With systemd all mounts are. Elsewhere, such as in
containers, the directory is bound to itself, and this new mount is shared.
"""

import os
import re
from collections.abc import Sequence
from pathlib import Path, PurePosixPath

import msgspec

from minik8s.kit.linux import kernel

_MOUNT_INFO = Path("/proc/self/mountinfo")


class MountEntry(msgspec.Struct, frozen=True):
    """A mount, as a line of /proc/PID/mountinfo describes it."""

    id: int
    parent: int  # the mount that contains the mount point
    device: str
    root: PurePosixPath  # the directory of the file system that is mounted
    path: PurePosixPath
    is_shared: bool


def ensure_propagation(directory: Path) -> None:
    """Makes sure that `directory` propagates mounts. Raises OSError.

    Does nothing if something is mounted below it, which the new mount would hide.
    """
    directory = directory.resolve()
    mounts = parse_mounts(_MOUNT_INFO.read_bytes())
    is_empty = not any(directory in Path(mount.path).parents for mount in mounts)
    if is_empty and not mount_containing(mounts, directory).is_shared:
        kernel.mount(directory, directory, flags=kernel.MS_BIND)
        kernel.mount("", directory, flags=kernel.MS_SHARED)


def stop_propagation(directory: Path) -> None:
    """Removes the mount that `ensure_propagation` has made, if there is one. Raises OSError."""
    directory = directory.resolve()
    if is_bound_to_itself(parse_mounts(_MOUNT_INFO.read_bytes()), directory):
        kernel.unmount_topmost_mount(directory)


def mount_containing(mounts: Sequence[MountEntry], path: Path) -> MountEntry:
    """Returns the mount that contains `path`. Of several at one place, the last one is on top."""
    return max(
        (mount for mount in reversed(mounts) if path.is_relative_to(mount.path)),
        key=lambda mount: len(mount.path.parts),
    )


def is_bound_to_itself(mounts: Sequence[MountEntry], path: Path) -> bool:
    """Returns whether the mount at `path` shows the same files as would be there without it."""
    mount = mount_containing(mounts, path)
    below = next((other for other in mounts if other.id == mount.parent), None)
    if mount.path != path or below is None or below.device != mount.device:
        return False
    return below.root / mount.path.relative_to(below.path) == mount.root


def parse_mounts(mount_info: bytes) -> list[MountEntry]:
    """Returns the mounts in a file /proc/PID/mountinfo."""
    mounts = []
    for line in mount_info.splitlines():
        id_, parent, device, root, path, _, *more = line.split(b" ")
        options = more[: more.index(b"-")]
        is_shared = any(option.startswith(b"shared:") for option in options)
        mounts.append(
            MountEntry(int(id_), int(parent), device.decode(), _unescape_path(root), _unescape_path(path), is_shared)
        )
    return mounts


def _unescape_path(text: bytes) -> PurePosixPath:
    """Returns a path from /proc, where spaces and other special characters are escaped as octal numbers."""
    return PurePosixPath(os.fsdecode(re.sub(rb"\\([0-7]{3})", lambda match: bytes([int(match[1], 8)]), text)))
