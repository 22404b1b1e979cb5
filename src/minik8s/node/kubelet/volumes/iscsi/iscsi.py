"""Mounts disks of iSCSI servers with iscsiadm. It has the interface of a CSI driver, but is part of the kubelet.

    stage: iscsiadm logs in ─▶ the kernel scans for the disk ─▶ format it if empty ─▶ mount it for the node
    unstage: unmount ─▶ the kernel removes the disk ─▶ iscsiadm logs out, unless other disks of the server are in use

The data needed for logout is saved before login. The current sessions and their disks are read from the kernel, because
nodes on one machine share them. As upstream's volume plugin.
"""

import asyncio
import json
import shutil
import threading
from collections.abc import Callable, Container, Iterable, Mapping
from dataclasses import dataclass, field
from hashlib import sha256
from pathlib import Path
from typing import Any

import msgspec
from google.protobuf.message import Message

from minik8s.api.storage_v1 import CSIDriver
from minik8s.kit.linux import kernel
from minik8s.node.kubelet.volumes.iscsi import filesystem
from minik8s.node.kubelet.volumes.iscsi.filesystem import run
from minik8s.node.kubelet.volumes.iscsi.targets import NAME, IscsiTarget
from minik8s.wire.csi import csi_pb2 as csi

ABOUT = msgspec.convert(
    {"metadata": {"name": NAME}, "spec": {"attachRequired": False, "fsGroupPolicy": "File"}}, CSIDriver
)

_PACKAGE = "open-iscsi"
_GONE = (0, 2, 21)  # iscsiadm's exit codes for success, and for a missing session or record
_ANY = range(256)  # for commands whose failure does no harm
_LOOKS, _LOOK_S = 60, 0.5  # for a disk to appear after a login


@dataclass(slots=True)
class Iscsi:
    """Connects and mounts iSCSI disks for the kubelet with this root directory.

    Servers are reached from the namespace `network`; None: this one.
    """

    root: Path
    network: Path | None = None
    sysfs: Path = Path("/sys")
    _lock: threading.Lock = field(default_factory=threading.Lock)  # serializes logins and logouts

    async def call(self, request: Message, *, timeout_s: float = 0) -> Any:
        """Handles a CSI request, like CsiConnection.call. Raises OSError."""
        answers: dict[type[Message], Callable[[Any], Any]] = {
            csi.NodeGetCapabilitiesRequest: _capabilities,
            csi.NodePublishVolumeRequest: self._publish,
            csi.NodeUnpublishVolumeRequest: _unpublish,
            csi.NodeUnstageVolumeRequest: self._unstage,
        }
        if isinstance(request, csi.NodeStageVolumeRequest):
            return await self._stage(request)
        return await asyncio.to_thread(answers[type(request)], request)

    async def _stage(self, request: csi.NodeStageVolumeRequest) -> None:
        target, staging = IscsiTarget.from_context(request.volume_context), Path(request.staging_target_path)
        if why := target.fault():
            raise OSError(why)
        note = self._note(request.volume_id)
        note.parent.mkdir(parents=True, exist_ok=True, mode=0o750)
        note.write_text(json.dumps(dict(request.volume_context)))
        if kernel.is_mounted(staging):
            return
        await asyncio.to_thread(self._connect, target, request.secrets)
        looks = 1
        while (device := await asyncio.to_thread(self._device, target)) is None:
            if looks == _LOOKS:
                raise OSError(f"timed out waiting for lun {target.lun} of {target.iqn}")
            looks += 1
            await asyncio.sleep(_LOOK_S)
        use = request.volume_capability
        if use.WhichOneof("access_type") != "block":
            options = [*use.mount.mount_flags, *(["ro"] if target.is_readonly else [])]
            await asyncio.to_thread(filesystem.mount, device, staging, use.mount.fs_type or "ext4", options)

    def _publish(self, request: csi.NodePublishVolumeRequest) -> None:
        place = Path(request.target_path)
        if request.volume_capability.WhichOneof("access_type") == "block":
            place.touch(0o600)
            source = self._device(IscsiTarget.from_context(request.volume_context))
            if source is None:
                raise OSError("the disk does not exist any more")
        else:
            place.mkdir(exist_ok=True, mode=0o750)
            source = request.staging_target_path
        if not kernel.is_mounted(place):
            run("mount", "--bind", source, str(place))
        if request.readonly:
            run("mount", "-o", "remount,bind,ro", str(place))

    def _unstage(self, request: csi.NodeUnstageVolumeRequest) -> None:
        # Waits until everything is written: the disk may be mounted on another machine next.
        kernel.unmount(Path(request.staging_target_path), is_patient=False)
        note = self._note(request.volume_id)
        if not note.exists():
            return
        target = IscsiTarget.from_context(json.loads(note.read_text()))
        with self._lock:
            if not any(map(_is_mounted, self._disks(target))):
                self._disconnect(target)
        note.unlink()

    def _connect(self, target: IscsiTarget, secrets: Mapping[str, str]) -> None:
        """Logs in to the server, and has the kernel scan for the disk. Raises OSError."""
        if not shutil.which("iscsiadm"):
            raise OSError(f"there is no iscsiadm on the node: apt-get install {_PACKAGE}")
        with self._lock:
            if target.initiator:
                self._admin([target.new_interface()], good=_ANY)
                self._admin(target.interface_settings(self._admin([target.show_interface()])))
            errors = []
            for portal in target.portals:
                try:
                    if portal not in self._sessions(target.iqn):
                        self._admin([target.new_discovery(portal)], good=_ANY)
                        self._admin(target.discovery(portal, secrets))
                        self._admin(target.quiet(portal), good=_ANY)
                        self._admin(target.login(portal, secrets))
                    self._scan(target, portal)
                except OSError as error:
                    errors.append(error)
            if len(errors) == len(target.portals):  # One working path is enough.
                raise errors[-1]

    def _disconnect(self, target: IscsiTarget) -> None:
        disks = self._disks(target)
        for bundle in {bundle for disk in disks for bundle in _bundles(disk)}:
            run("multipath", "-f", bundle)
        for disk in disks:
            (disk / "device/delete").write_text("1")
        if any(lun != target.lun for _, lun in self._all_disks(target.iqn)):
            return  # Other disks use this session.
        for portal in target.portals:
            self._admin(target.logout(portal), good=_GONE)
        if target.initiator:
            self._admin([target.forget_interface()], good=_GONE)

    def _device(self, target: IscsiTarget) -> str | None:
        disks = self._disks(target)
        names = [*(bundle for disk in disks for bundle in _bundles(disk)), *(disk.name for disk in disks)]
        return f"/dev/{names[0]}" if names else None

    def _disks(self, target: IscsiTarget) -> list[Path]:
        """Returns the block devices of the target's disk, one for each path to it."""
        return [disk for disk, lun in self._all_disks(target.iqn) if lun == target.lun]

    def _all_disks(self, iqn: str) -> list[tuple[Path, int]]:
        """Returns the kernel's block devices of a server, with their LUNs."""
        disks = []
        for session in self._sessions(iqn).values():
            for place in sorted((session / "device").glob("target*/*:*:*:*/block/*")):
                disks.append((self.sysfs / "block" / place.name, int(place.parts[-3].rpartition(":")[2])))
        return disks

    def _sessions(self, iqn: str) -> dict[str, Path]:
        """Returns the sessions with a server, by portal."""
        sessions = {}
        for session in (self.sysfs / "class/iscsi_session").glob("session*"):
            if _text(session / "targetname") == iqn:
                for way in (self.sysfs / "class/iscsi_connection").glob(f"connection{session.name[7:]}:*"):
                    address, port = _text(way / "persistent_address"), _text(way / "persistent_port")
                    sessions[f"[{address}]:{port}" if ":" in address else f"{address}:{port}"] = session
        return sessions

    def _scan(self, target: IscsiTarget, portal: str) -> None:
        """Has the kernel scan for this disk only: other disks of the server may belong to other machines."""
        session = self._sessions(target.iqn).get(portal)
        host = next((part for part in session.resolve().parts if part.startswith("host")), "") if session else ""
        if host:
            (self.sysfs / "class/scsi_host" / host / "scan").write_text(f"0 0 {target.lun}")

    def _admin(self, commands: Iterable[list[str]], good: Container[int] = (0,)) -> str:
        """Runs iscsiadm commands, and returns the output of the last one."""
        enter = ["nsenter", f"--net={self.network}", "--"] if self.network else []
        printed = ""
        for command in commands:
            printed = run(*enter, "iscsiadm", *command, good=good)
        return printed

    def _note(self, handle: str) -> Path:
        return self.root / "plugins/kubernetes.io/iscsi" / f"{sha256(handle.encode()).hexdigest()}.json"


def _capabilities(request: csi.NodeGetCapabilitiesRequest) -> csi.NodeGetCapabilitiesResponse:
    return csi.NodeGetCapabilitiesResponse(capabilities=[{"rpc": {"type": "STAGE_UNSTAGE_VOLUME"}}])


def _unpublish(request: csi.NodeUnpublishVolumeRequest) -> None:
    kernel.unmount(Path(request.target_path))


def _bundles(disk: Path) -> list[str]:
    """Returns the multipath device that a disk is part of."""
    return [each.name for each in (disk / "holders").glob("dm-*") if _text(each / "dm/uuid").startswith("mpath-")]


def _is_mounted(disk: Path) -> bool:
    """Returns whether a disk is mounted, possibly by another node of this machine."""
    numbers = {_text(disk / "dev"), *(_text(disk / "holders" / bundle / "dev") for bundle in _bundles(disk))}
    mounts = Path("/proc/self/mountinfo").read_text(errors="surrogateescape").splitlines()
    return any(line.split(" ")[2] in numbers or line.split(" ")[3] == f"/{disk.name}" for line in mounts)


def _text(file: Path) -> str:
    try:
        return file.read_text().strip()
    except OSError:
        return ""
