"""Manages disk files as loop devices with ext4: attaches, mounts, grows and copies them. All functions block.

Needs root, losetup (util-linux), and mkfs.ext4 and resize2fs (e2fsprogs).
"""

import fcntl
import os
import re
import shutil
import stat
import struct
import tempfile
from collections.abc import Container, Iterable
from contextlib import suppress
from pathlib import Path

from minik8s.kit.linux import kernel
from minik8s.kit.process import subprocess_limits

_PROGRAMS = {"losetup": "util-linux", "mkfs.ext4": "e2fsprogs", "resize2fs": "e2fsprogs"}
_CONTROL, _GET_FREE, _MAJOR = "/dev/loop-control", 0x4C82, 7  # of the kernel's loop devices
# Do not write inode tables in advance, and release the space of deleted files on the machine.
_OPTIONS = "noinit_itable,discard"
_TRIAL_BYTES = 16 << 20
# The kubelet reports a timeout after two minutes. This one frees the driver, which could not handle other calls while a
# disk of the machine does not respond.
_TIMEOUT_S = 3600.0
# Unfreezes also if the driver is killed meanwhile: otherwise writers would be blocked forever.
_FROZEN = 'at=$1; shift; fsfreeze --freeze "$at" || exit; "$@"; code=$?; fsfreeze --unfreeze "$at"; exit $code'


def why_loop_mounts_unsupported(root: Path) -> str:
    """Returns why this machine cannot use disks below `root`; "" if it can. It mounts one as a test, which takes a
    moment.
    """
    if os.geteuid():
        return "only root can mount disks"
    for program, package in _PROGRAMS.items():
        if not shutil.which(program):
            return f"there is no {program}: apt-get install {package}"
    with tempfile.TemporaryDirectory(dir=root, prefix=".trial-") as scratch:
        disk, place = Path(scratch, "disk"), Path(scratch, "place")
        disk.touch()
        os.truncate(disk, _TRIAL_BYTES)
        place.mkdir()
        try:
            device = attach(disk)
            try:
                mount(device, place)
            finally:
                kernel.unmount(place)
                detach(disk)
        except OSError as error:
            return str(error)
    return ""


def find_device(disk: Path) -> str:
    """Returns the loop device of a file; "" if it has none."""
    return (
        _run_program("losetup", "--noheadings", "--output", "NAME", "--associated", str(disk)).split("\n", 1)[0].strip()
    )


def attach(disk: Path) -> str:
    """Attaches a file to a loop device, if it has none yet, and returns the device."""
    if device := find_device(disk):
        return device
    _ensure_free_device()
    return _run_program("losetup", "--find", "--show", str(disk)).strip()


def _ensure_free_device() -> None:
    """Creates the device file of the next loop device: in a container nothing else creates it."""
    with open(_CONTROL, "rb") as control:  # noqa: PTH123
        number = fcntl.ioctl(control, _GET_FREE)
    with suppress(FileExistsError):
        os.mknod(f"/dev/loop{number}", stat.S_IFBLK | 0o660, os.makedev(_MAJOR, number))


def detach(disk: Path) -> None:
    """Detaches a file from its loop device, if it has one."""
    if device := find_device(disk):
        _run_program("losetup", "--detach", device)


def detach_all(root: Path) -> None:
    """Detaches all files below `root`: block volumes, which are not detached by unmounting, and those left after
    errors.
    """
    root = root.resolve()  # with the path that the kernel shows
    for note in Path("/sys/block").glob("loop*/loop/backing_file"):
        with suppress(FileNotFoundError):  # detached meanwhile
            if Path(note.read_text()).is_relative_to(root):
                _run_program("losetup", "--detach", f"/dev/{note.parts[3]}")


def mount(device: str, place: Path, options: Iterable[str] = ()) -> None:
    """Mounts a device. Formats it if it is empty, and grows a file system that is smaller than the device.

    A new file system is empty, and writable for all users: database servers refuse a directory with `lost+found`.
    """
    has_bytes, device_bytes, was_mounted = _inspect_device(device)
    if not has_bytes:
        _run_program("mkfs.ext4", "-q", "-E", "nodiscard,lazy_itable_init=1,lazy_journal_init=1,root_owner=0:0", device)
    elif has_bytes < device_bytes:
        # In containers a mounted file system cannot be resized, so it grows before it is mounted for the next pod.
        _run_program("e2fsck", "-f", "-p", device, good=(0, 1))
        _run_program("resize2fs", device, timeout_s=None)
    _run_program("mount", "-t", "ext4", "-o", ",".join([_OPTIONS, *options]), device, str(place))
    # The kernel detaches it after the last unmount, whichever process does that.
    _run_program("losetup", "--detach", device)
    if not was_mounted:
        place.chmod(0o777)
    with suppress(OSError):  # e2fsck creates it again when needed.
        (place / "lost+found").rmdir()


def grow(disk: Path, place: Path) -> None:
    """Grows a device, and the file system that is mounted at `place`, if there is one, to the size of the file."""
    if device := find_device(disk):
        _run_program("losetup", "--set-capacity", device)
        if place.is_dir():
            _run_program("resize2fs", device, timeout_s=None)


def snapshot_disk(disk: Path, target: Path) -> None:
    """Copies a disk as a consistent snapshot: pods that write to its file system wait until the copy is complete."""
    command = ["cp", "--reflink=auto", "--sparse=always", str(disk), str(target)]
    if device := find_device(disk):
        if place := next((place for place in mount_points_of(device) if place.is_dir()), None):
            command = ["sh", "-c", _FROZEN, "sh", str(place), *command]
        else:
            _run_program("sync", device)  # Data that pods wrote to the device may not be in the file yet.
    _run_program(*command, timeout_s=None)


def mount_points_of(device: str) -> set[Path]:
    """Returns the paths at which a device's file system, or its device file, is mounted."""
    number = os.stat(device).st_rdev  # noqa: PTH116
    own, places = f"{os.major(number)}:{os.minor(number)}", set()
    for line in Path("/proc/self/mountinfo").read_text(errors="surrogateescape").splitlines():
        _, _, where, root, place, *_ = line.split(" ")
        if where == own or root == f"/{Path(device).name}":
            places.add(Path(re.sub(r"\\([0-7]{3})", lambda code: chr(int(code[1], 8)), place)))
    return places


def _inspect_device(device: str) -> tuple[int, int, bool]:
    """Returns the size of a device's ext4 file system (0: none), the size of the device, and whether it was ever
    mounted.

    mkfs.ext4 writes the superblock last, so an interrupted one leaves no file system.
    """
    with open(device, "rb") as file:  # noqa: PTH123
        file.seek(1024)  # where its superblock is
        head = file.read(64)
        size_bytes = file.seek(0, os.SEEK_END)
    (blocks,), (exponent,), magic = struct.unpack_from("<I", head, 4), struct.unpack_from("<I", head, 24), head[56:58]
    if magic != b"\x53\xef":
        return 0, size_bytes, False
    return blocks << 10 + exponent, size_bytes, any(head[44:48])  # when it was last mounted


def _run_program(*command: str, good: Container[int] = (0,), timeout_s: float | None = _TIMEOUT_S) -> str:
    """Runs a program, and returns its output. Raises OSError.

    `timeout_s` is None for commands that must not be interrupted, or may take any time.
    """
    return subprocess_limits.check_output(*command, good=good, timeout_s=timeout_s)
