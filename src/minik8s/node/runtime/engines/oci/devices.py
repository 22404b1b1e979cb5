"""Finds the device files of the host that a container gets."""

import os
import stat
from collections.abc import Iterable, Iterator
from pathlib import Path

from minik8s.node.runtime.cdi import DeviceNode
from minik8s.node.runtime.engines.oci.spec import DeviceFile
from minik8s.node.runtime.errors import invalid_argument
from minik8s.wire.cri import api_pb2 as cri

# Every container has its own instances of these.
_PER_CONTAINER = {"pts", "shm", "mqueue", "fd", "console"}


def container_devices(
    requested: Iterable[cri.Device], *, is_privileged: bool, described: Iterable[DeviceFile] = ()
) -> list[DeviceFile]:
    """Returns the devices of a container: the requested and described ones, and if it is privileged, all of the host.

    Raises CriCallError.
    """
    devices = {device.path: device for device in all_devices()} if is_privileged else {}
    for device in (*requested_devices(requested), *described):
        devices[device.path] = device
    return list(devices.values())


def requested_devices(devices: Iterable[cri.Device]) -> Iterator[DeviceFile]:
    """Yields the requested devices. A directory stands for all device files in it. Raises CriCallError."""
    for device in devices:
        source = Path(device.host_path).resolve()
        target = device.container_path or device.host_path
        access = device.permissions or "rwm"
        if source.is_dir():
            yield from _devices_in_directory(source, target, access)
        elif device_file := _read_device_file(source, target, access):
            yield device_file
        else:
            raise invalid_argument(f'device "{device.host_path}" is not a device of this host')


def cdi_device_files(nodes: Iterable[DeviceNode], uid: int, gid: int) -> Iterator[DeviceFile]:
    """Yields the devices that CDI specifications give by their numbers, for a container with this user and group."""
    for node in nodes:
        yield DeviceFile(
            path=node.path,
            kind="b" if node.type == "b" else "c",
            major=node.major,
            minor=node.minor,
            mode=node.file_mode & 0o7777,
            uid=uid if node.uid is None else node.uid,
            gid=gid if node.gid is None else node.gid,
            access=node.permissions,
        )


def all_devices() -> Iterator[DeviceFile]:
    """Yields the devices of a privileged container."""
    return _devices_in_directory(Path("/dev"), "/dev", "rwm")


def _devices_in_directory(source: Path, target: str, access: str) -> Iterator[DeviceFile]:
    for entry in sorted(source.iterdir()) if os.access(source, os.R_OK | os.X_OK) else ():
        if str(source) == "/dev" and entry.name in _PER_CONTAINER:
            continue
        if entry.is_symlink():
            continue
        if entry.is_dir():
            yield from _devices_in_directory(entry, f"{target}/{entry.name}", access)
        elif device_file := _read_device_file(entry, f"{target}/{entry.name}", access):
            yield device_file


def _read_device_file(source: Path, target: str, access: str) -> DeviceFile | None:
    try:
        status = source.stat()
    except OSError:
        return None
    if not stat.S_ISCHR(status.st_mode) and not stat.S_ISBLK(status.st_mode):
        return None
    return DeviceFile(
        path=target,
        kind="b" if stat.S_ISBLK(status.st_mode) else "c",
        major=os.major(status.st_rdev),
        minor=os.minor(status.st_rdev),
        mode=stat.S_IMODE(status.st_mode),
        uid=status.st_uid,
        gid=status.st_gid,
        access=access,
    )
