"""A CSI driver that stores nothing. It records what is attached, mounted and deleted, and judges each call."""

import asyncio
from collections import defaultdict
from pathlib import Path
from typing import TYPE_CHECKING, Any

from google.protobuf.message import Message

from minik8s.client.csi_connection import CsiConnectionError
from minik8s.wire.csi import csi_pb2 as csi
from minik8s.wire.csi import registration_pb2 as registration
from tests.sim.cluster.hosts import current_process
from tests.sim.cluster.objects import Object, State, is_out_of_service

if TYPE_CHECKING:
    from tests.sim.cluster.world import World

DRIVER = "disks.example.com"
_ABILITIES = ("CREATE_DELETE_VOLUME", "PUBLISH_UNPUBLISH_VOLUME", "CREATE_DELETE_SNAPSHOT", "CLONE_VOLUME")
_FACTS = {
    registration.InfoRequest: registration.PluginInfo(type="CSIPlugin", name=DRIVER, supported_versions=["1.0.0"]),
    registration.RegistrationStatus: registration.RegistrationStatusResponse(),
    csi.GetPluginInfoRequest: csi.GetPluginInfoResponse(name=DRIVER),
    csi.GetPluginCapabilitiesRequest: csi.GetPluginCapabilitiesResponse(
        capabilities=[{"service": {"type": "CONTROLLER_SERVICE"}}]
    ),
    csi.ControllerGetCapabilitiesRequest: csi.ControllerGetCapabilitiesResponse(
        capabilities=[{"rpc": {"type": ability}} for ability in _ABILITIES]
    ),
    csi.NodeGetCapabilitiesRequest: csi.NodeGetCapabilitiesResponse(
        capabilities=[{"rpc": {"type": "STAGE_UNSTAGE_VOLUME"}}]
    ),
}
_SOURCE_PROTECTION = "snapshot.storage.kubernetes.io/pvc-as-source-protection"
_CONFIRMATION_S = 12.0  # Caches may take this long to catch up before a call.


class Driver:
    """The storage system of a world. All its volumes are for one node at a time, and go by their handles."""

    def __init__(self, world: "World") -> None:
        self.attached: dict[str, set[str]] = defaultdict(set)  # handle → nodes
        self.mounts: dict[tuple[str, str], str] = {}  # node and path → handle
        self.deleted: set[str] = set()  # handles
        self._world = world
        self._ready_s: dict[str, float] = {}  # when each snapshot is done
        self._unfinished: dict[str, str] = {}  # the names of snapshots and clones that were asked for → their source
        self.doubtful: set[str] = set()  # the handles for which a call came late: drivers know no preconditions
        self._awaited: list[asyncio.Future[str]] = []

    def next_call(self) -> asyncio.Future[str]:
        """Wait for the name of the next call, which is executed a moment later."""
        self._awaited.append(future := self._world.loop.create_future())
        return future

    def unmount_all(self, node: str) -> None:
        self.mounts = {place: handle for place, handle in self.mounts.items() if place[0] != node}

    async def call(self, request: Any) -> Message:
        if fact := _FACTS.get(type(request)):
            return fact
        process, name = current_process(), type(request).__name__.removesuffix("Request")
        while self._awaited:
            if not (future := self._awaited.pop()).done():
                future.set_result(name)
        await asyncio.sleep(0.001 + process.rng.random() * 0.05)
        if name == "CreateSnapshot":
            self._begin_snapshot(request.name, request.source_volume_id, process.rng.choice((0, 1, 3)))
        if name in self._world.weather.outages:
            self._world.scheduler.reach("a call of the driver that fails")
            raise CsiConnectionError("UNAVAILABLE", "the storage system is busy")
        response = self._execute(request, process.name) or getattr(csi, f"{name}Response")()
        await asyncio.sleep(process.rng.random() ** 4)
        return response

    def _execute(self, request: Message, host: str) -> Message | None:
        match request:
            case csi.NodeGetInfoRequest():
                return csi.NodeGetInfoResponse(node_id=host)
            case csi.CreateVolumeRequest():
                volume = csi.Volume(volume_id=request.name, capacity_bytes=request.capacity_range.required_bytes)
                if request.HasField("volume_content_source"):
                    volume.content_source.CopyFrom(request.volume_content_source)
                return csi.CreateVolumeResponse(volume=volume)
            case csi.CreateSnapshotRequest():
                is_ready = self._ready_s[request.name] <= self._world.scheduler.now_s
                if is_ready:
                    self._unfinished.pop(request.name, None)
                return csi.CreateSnapshotResponse(snapshot={"snapshot_id": request.name, "ready_to_use": is_ready})
            case csi.DeleteVolumeRequest():
                self._delete(request.volume_id, host)
            case csi.ControllerPublishVolumeRequest():
                self._attach(request.volume_id, request.node_id, host)
            case csi.ControllerUnpublishVolumeRequest():
                self._detach(request.volume_id, request.node_id, host)
            case csi.NodeStageVolumeRequest():
                self._mount(request.volume_id, host, request.staging_target_path)
            case csi.NodePublishVolumeRequest():
                self._mount(request.volume_id, host, request.target_path)
            case csi.NodeUnpublishVolumeRequest():
                self.mounts.pop((host, request.target_path), None)
            case csi.NodeUnstageVolumeRequest():
                self.mounts.pop((host, request.staging_target_path), None)
        return None

    def _begin_snapshot(self, name: str, handle: str, duration_s: float) -> None:
        if name in self._ready_s:
            return
        self._unfinished[name], self._ready_s[name] = handle, self._world.scheduler.now_s + duration_s
        claims = [change.obj for change in self._world.history.changes_of("PersistentVolumeClaim")]
        if not any(_SOURCE_PROTECTION in claim.finalizers for claim in claims if handle == f"pvc-{claim.uid}"):
            self._fail("a volume with data stays", handle, "is copied, although no finalizer keeps its claim")

    def _mount(self, handle: str, node: str, path: str) -> None:
        if node not in self.attached[handle]:
            raise CsiConnectionError("FAILED_PRECONDITION", "the volume is not attached")
        self._world.scheduler.reach("a mounted volume")
        self.mounts[node, path] = handle
        Path(path).mkdir(parents=True, exist_ok=True)

    def _attach(self, handle: str, node: str, host: str) -> None:
        self._note_call(handle, host, f"attaches {handle} to {node}")
        self.attached[handle].add(node)
        if len(self.attached[handle]) > 1:
            self._fail("a volume is given out once", handle, f"is attached to {sorted(self.attached[handle])}")

    def _detach(self, handle: str, node: str, host: str) -> None:
        self._note_call(handle, host, f"detaches {handle} from {node}")
        was_attached = node in self.attached[handle]
        self.attached[handle].discard(node)
        is_mounted = any(place[0] == node and mounted == handle for place, mounted in self.mounts.items())
        if was_attached and is_mounted and not self._was_given_up(node):
            self._fail("a mounted volume stays attached", handle, f"is detached from {node}")

    def _was_given_up(self, node: str) -> bool:
        """Whether a node was out of service or had no Node when the deletion of one of its attachments began."""
        history = self._world.history
        deletions_s = [
            change.at_s
            for change in history.changes_of("VolumeAttachment")
            if change.obj["spec.nodeName"] == node and change.before and not change.before.is_deleting
        ]
        since_s = history.earliest_read_s("", _CONFIRMATION_S)
        since_s = min(since_s, max(deletions_s, default=since_s) - _CONFIRMATION_S)
        nodes = (state.get("Node", node) for state in history.states(since_s))
        return any(version is None or is_out_of_service(version) for version in nodes)

    def _delete(self, handle: str, host: str) -> None:
        self._world.scheduler.tell(f"{host} deletes {handle} at the driver")
        self._world.scheduler.reach("a deleted volume")
        self.deleted.add(handle)
        history = self._world.history
        states = history.states(history.earliest_read_s(host, _CONFIRMATION_S))
        if not any(_is_disposable(handle, state) for state in states):
            self._fail("a volume with data stays", handle, "is deleted")
        for snapshot in history.now.all("VolumeSnapshot"):
            is_wanted = not snapshot.is_deleting and handle.removeprefix("pvc-") not in self._world.forced
            if is_wanted and self._unfinished.get(f"snapshot-{snapshot.uid}") == handle:
                self._fail("a volume with data stays", handle, f"is deleted while {snapshot} is taken", snapshot)

    def _note_call(self, handle: str, host: str, action: str) -> None:
        self._world.scheduler.tell(f"{host} {action}")
        if self._world.may_be_unaware(self._world.hosts[host]):
            self.doubtful.add(handle)

    def _fail(self, rule: str, handle: str, details: str, *involved: Object) -> None:
        if handle not in self.doubtful:
            volumes = _volumes(handle, self._world.history.now)
            self._world.fail(rule, f"the volume {handle} {details}", *volumes, *involved)


def _volumes(handle: str, state: State) -> list[Object]:
    return [volume for volume in state.all("PersistentVolume") if volume["spec.csi.volumeHandle"] == handle]


def _is_disposable(handle: str, state: State) -> bool:
    claims = {claim.uid for claim in state.all("PersistentVolumeClaim")}
    return all(
        volume["spec.persistentVolumeReclaimPolicy"] == "Delete" and volume["spec.claimRef.uid"] not in claims
        for volume in _volumes(handle, state)
    )


class DriverConnection:
    """Stands in for a CsiConnection."""

    def __init__(self, socket: str) -> None:
        self._driver = current_process().world.driver

    async def call(self, request: Message, *, timeout_s: float = 0) -> Any:
        return await self._driver.call(request)

    async def close(self) -> None:
        """Do nothing, as nothing is open."""
