"""A CSI driver that stores nothing and records what it destroys, and its controllers in virtual time."""

import random
from pathlib import Path

import yaml

from minik8s.api.apiextensions_v1 import CUSTOMRESOURCEDEFINITIONS
from minik8s.api.core_v1 import PERSISTENTVOLUMECLAIMS
from minik8s.api.storage_v1 import STORAGECLASSES
from minik8s.api.volumes import volume_matching
from minik8s.client.csi_connection import CsiConnectionError
from minik8s.control.csi.context import Can, Config, CsiDriverInfo
from minik8s.control.csi.manager import make_manager
from minik8s.control.csi.snapshot_kinds import VOLUMESNAPSHOTCLASSES, VOLUMESNAPSHOTS
from minik8s.wire.csi import csi_pb2 as csi
from tests.control.storage_objects import DRIVER, create_claim, create_disk, set_phase
from tests.helpers.clocks import LoopClock
from tests.sim.control.steered import settle, steered_component

_ABILITIES = (Can.CREATE_DELETE_VOLUME, Can.CREATE_DELETE_SNAPSHOT, Can.PUBLISH_UNPUBLISH_VOLUME, Can.GET_CAPACITY)
_DEFINITIONS = list(yaml.safe_load_all((Path(__file__).parents[3] / "docs/examples/snapshots.yaml").read_text()))


class MemoryDriver:
    def __init__(self):
        self.is_busy = False
        self.busy_code = "UNAVAILABLE"
        self.size_bytes = 0  # of new volumes; 0: as requested
        self.destroyed = []  # the requests that have deleted or detached something

    def controllers(self, *abilities):
        config = Config(CsiDriverInfo(DRIVER, self, (*_ABILITIES, *abilities)), leader_elect=False)
        return steered_component(
            lambda client: make_manager(config, client, clock=LoopClock(), rng=random.Random(1), identity="test")
        )

    async def call(self, request):
        if self.is_busy:
            raise CsiConnectionError(self.busy_code, "busy")
        match request:
            case csi.CreateVolumeRequest():
                volume = csi.Volume(volume_id=request.name, capacity_bytes=self.size_bytes)
                volume.content_source.CopyFrom(request.volume_content_source)
                return csi.CreateVolumeResponse(volume=volume)
            case csi.CreateSnapshotRequest():
                return csi.CreateSnapshotResponse(snapshot={"snapshot_id": request.name, "ready_to_use": True})
            case csi.DeleteVolumeRequest() | csi.DeleteSnapshotRequest() | csi.ControllerUnpublishVolumeRequest():
                self.destroyed.append(request)
        return getattr(csi, type(request).__name__.replace("Request", "Response"))()


async def create_source(client, name="data"):
    """Creates a bound claim, and the driver's StorageClass. No controller removes other finalizers here."""
    await client.create(STORAGECLASSES, {"metadata": {"name": "disks"}, "provisioner": DRIVER})
    await create_disk(client, name)
    await client.patch(PERSISTENTVOLUMECLAIMS, name, {"metadata": {"finalizers": None}}, namespace="default")
    await set_phase(client, PERSISTENTVOLUMECLAIMS, name, "Bound")


async def request_volume(client, name, **spec):
    meta = {"annotations": {volume_matching.STORAGE_PROVISIONER: DRIVER}}
    return await create_claim(client, name, meta=meta, storageClassName="disks", **spec)


async def define_snapshots(client, policy="Delete"):
    for definition in _DEFINITIONS:
        await client.create(CUSTOMRESOURCEDEFINITIONS, definition)
    await settle()
    await client.create(
        VOLUMESNAPSHOTCLASSES, {"metadata": {"name": "all"}, "driver": DRIVER, "deletionPolicy": policy}
    )
    await settle()


async def take_snapshot(client, name, source="data"):
    spec = {"volumeSnapshotClassName": "all", "source": {"persistentVolumeClaimName": source}}
    return await client.create(VOLUMESNAPSHOTS, {"metadata": {"name": name}, "spec": spec}, namespace="default")
