"""The paths and records of CSI volumes below the kubelet's root directory. They are upstream's, as drivers see them.

    plugins/kubernetes.io/csi/DRIVER/SHA256/globalmount            staged, once on the node; SHA256 is the handle's
    pods/UID/volumes/kubernetes.io~csi/NAME/mount                  published to a pod
    plugins/kubernetes.io/csi/volumeDevices/staging/NAME           the same two for a block device
    plugins/kubernetes.io/csi/volumeDevices/publish/NAME/UID
    pods/UID/volumeDevices/kubernetes.io~csi/NAME                  link to the published device

NAME is the PersistentVolume's, or the inline volume's in its pod. A use is recorded in a vol_data.json before the
driver is called, and the record is deleted after the volume was unpublished. Another vol_data.json beside the staged
volume exists until it is unstaged. So after a crash of the driver or the kubelet, every operation that may have started
can be found. All functions block, except those that return paths.
"""

import errno
import hashlib
import json
import os
from contextlib import suppress
from pathlib import Path

import msgspec

from minik8s.api.volumes.attachments import unique_volume_name
from minik8s.kit.linux import durable_files, file_trees
from minik8s.kit.process.log import get_logger

log = get_logger(__name__)

PLUGIN = "kubernetes.io~csi"
_DATA = "vol_data.json"


class PodVolumeUseRecord(msgspec.Struct, frozen=True):
    """The use of a CSI volume by a pod of this node, from before it is mounted until it is unmounted."""

    uid: str  # the pod's
    name: str
    driver: str
    handle: str  # the driver's id of the volume
    is_block: bool = False
    is_inline: bool = False  # defined in the pod's spec, with the pod's lifetime

    @property
    def unique_name(self) -> str:
        """The name of the volume in a Node's status."""
        return unique_volume_name(self.driver, self.handle)


def staging_path(root: Path, use: PodVolumeUseRecord) -> Path:
    """Returns the staging path for NodeStageVolume."""
    if use.is_block:
        return _volume_devices_directory(root) / "staging" / use.name
    return _csi_plugin_directory(root) / use.driver / hashlib.sha256(use.handle.encode()).hexdigest() / "globalmount"


def target_path(root: Path, use: PodVolumeUseRecord) -> Path:
    """Returns the target path for NodePublishVolume."""
    if use.is_block:
        return _volume_devices_directory(root) / "publish" / use.name / use.uid
    return mount_path(root / "pods" / use.uid, use.name)


def mount_path(home: Path, name: str) -> Path:
    """Returns the path at which a pod with this directory has a volume's files."""
    return home / "volumes" / PLUGIN / name / "mount"


def device_path(home: Path, name: str) -> Path:
    """Returns the path at which a pod with this directory has a block device."""
    return home / "volumeDevices" / PLUGIN / name


def has_published_volumes(home: Path) -> bool:
    """Returns whether a driver may still have a volume published to the pod with this directory."""
    return any(home.glob(f"volumes/{PLUGIN}/*/mount")) or any(home.glob(f"volumeDevices/{PLUGIN}/*"))


def persistent_mount_paths(home: Path) -> list[Path]:
    """Returns the paths at which the pod with this directory has CSI volumes that outlive it."""
    paths = []
    for file in home.glob(f"volumes/{PLUGIN}/*/{_DATA}"):
        with suppress(OSError, ValueError, KeyError, TypeError):
            if json.loads(file.read_bytes())["volumeLifecycleMode"] == "Persistent":
                paths.append(mount_path(home, file.parent.name))
    return paths


def write_volume_use_record(root: Path, use: PodVolumeUseRecord) -> None:
    """Records a use, and creates the directories that drivers expect. Raises OSError."""
    staging = staging_path(root, use)
    target = target_path(root, use)
    target.parent.mkdir(parents=True, exist_ok=True, mode=0o750)
    if not use.is_inline:
        staging.mkdir(parents=True, exist_ok=True, mode=0o750)
    if use.is_block:
        _write_block_record(root, use)
        return
    if not use.is_inline:
        _write_atomically(staging.parent / _DATA, {"driverName": use.driver, "volumeHandle": use.handle})
    _write_atomically(target.parent / _DATA, _use_record_document(use))


def _write_block_record(root: Path, use: PodVolumeUseRecord) -> None:
    """Writes the record of a block device, which its pods share. A pod's use is its link to the device."""
    target = target_path(root, use)
    _write_atomically(_volume_devices_directory(root) / use.name / "data" / _DATA, _use_record_document(use))
    link = device_path(root / "pods" / use.uid, use.name)
    link.parent.mkdir(parents=True, exist_ok=True, mode=0o750)
    if link.is_symlink() and link.readlink() != target:  # The kubelet's directory was moved or copied.
        link.unlink()
    if not link.is_symlink():
        link.symlink_to(target)


def remove_target_path(root: Path, use: PodVolumeUseRecord) -> None:
    """Removes the target path after a driver has unpublished. Raises OSError if it still contains files."""
    _remove_mount_point(target_path(root, use))


def remove_staging_path(root: Path, use: PodVolumeUseRecord) -> None:
    """Removes the staging path after a driver has unstaged, or has never staged. Raises OSError if it is not empty."""
    staging = staging_path(root, use)
    _remove_mount_point(staging)
    if use.is_block:
        _remove_mount_point(_volume_devices_directory(root) / "publish" / use.name)
        file_trees.delete_tree(_volume_devices_directory(root) / use.name / "data")
        with suppress(OSError):
            (_volume_devices_directory(root) / use.name).rmdir()
        return
    durable_files.delete_file(staging.parent / _DATA)
    _remove_mount_point(staging.parent)


def delete_use_record(root: Path, use: PodVolumeUseRecord) -> None:
    """Deletes the record of a use, when nothing of it is left in its pod. Raises OSError."""
    if use.is_block:
        device_path(root / "pods" / use.uid, use.name).unlink(missing_ok=True)
        return
    directory = target_path(root, use).parent
    durable_files.delete_file(directory / _DATA)
    _remove_mount_point(directory)


def read_volume_use_records(root: Path) -> list[PodVolumeUseRecord]:
    """Returns all recorded uses."""
    uses = []
    for file, uid in _record_files(root):
        try:
            record = json.loads(file.read_bytes())
            use = PodVolumeUseRecord(
                uid=uid,
                name=record["specVolID"],
                driver=record["driverName"],
                handle=record["volumeHandle"],
                is_block="volumeDevices" in file.parts,
                is_inline=record.get("volumeLifecycleMode") == "Ephemeral",
            )
        except (OSError, ValueError, KeyError, TypeError) as error:
            log.error("cannot read the record of a volume", file=str(file), error=str(error))
        else:
            uses.append(use)
    return uses


def _record_files(root: Path) -> list[tuple[Path, str]]:
    """Returns the file with the record of each use, and the UID of its pod."""
    pods = root / "pods"
    files = []
    for file in pods.glob(f"*/volumes/{PLUGIN}/*/{_DATA}"):
        uid, *_ = file.relative_to(pods).parts
        files.append((file, uid))
    for link in pods.glob(f"*/volumeDevices/{PLUGIN}/*"):
        uid, *_ = link.relative_to(pods).parts
        files.append((_volume_devices_directory(root) / link.name / "data" / _DATA, uid))
    return files


def staged_volumes(root: Path) -> list[PodVolumeUseRecord]:
    """Returns all volumes that may be staged. They have no `uid`, and only block devices have a `name`."""
    files = [
        *_csi_plugin_directory(root).glob(f"*/*/{_DATA}"),
        *_volume_devices_directory(root).glob(f"*/data/{_DATA}"),
    ]
    volumes = []
    for file in files:
        try:
            record = json.loads(file.read_bytes())
            volume = PodVolumeUseRecord(
                uid="",
                name=record.get("specVolID", ""),
                driver=record["driverName"],
                handle=record["volumeHandle"],
                is_block=file.parent.name == "data",
            )
        except (OSError, ValueError, KeyError, TypeError) as error:
            log.error("cannot read the record of a volume", file=str(file), error=str(error))
        else:
            volumes.append(volume)
    return volumes


def _csi_plugin_directory(root: Path) -> Path:
    return root / "plugins/kubernetes.io/csi"


def _volume_devices_directory(root: Path) -> Path:
    return _csi_plugin_directory(root) / "volumeDevices"


def _use_record_document(use: PodVolumeUseRecord) -> dict[str, str]:
    return {
        "specVolID": use.name,
        "volumeHandle": use.handle,
        "driverName": use.driver,
        "volumeLifecycleMode": "Ephemeral" if use.is_inline else "Persistent",
    }


def _write_atomically(file: Path, document: dict[str, str]) -> None:
    """Writes a file atomically: with a partial file the volume would never be unmounted."""
    file.parent.mkdir(parents=True, exist_ok=True, mode=0o750)
    durable_files.replace_file(file, json.dumps(document).encode())


def _remove_mount_point(path: Path) -> None:
    """Removes a link, a device file or an empty directory, but never data."""
    with suppress(FileNotFoundError):
        if path.is_dir() and not path.is_symlink():
            path.rmdir()
        elif not path.is_symlink() and path.is_file() and path.stat().st_size:
            raise OSError(errno.ENOTEMPTY, os.strerror(errno.ENOTEMPTY), str(path))
        else:
            path.unlink()
