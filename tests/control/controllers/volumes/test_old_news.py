"""No volume is detached, freed or deleted for a reason that has ceased, or in place of its predecessor."""

import random
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from minik8s.api.core_v1 import NODES, PERSISTENTVOLUMECLAIMS, PERSISTENTVOLUMES, PODS
from minik8s.api.storage_v1 import VOLUMEATTACHMENTS, VOLUMEATTRIBUTESCLASSES
from minik8s.api.volumes import volume_matching
from minik8s.api.volumes.attachments import attachment_name
from minik8s.control.controllers.shared.context import Config
from minik8s.control.controllers.volumes import storage_protection
from minik8s.control.controllers.volumes.attach_detach import AttachDetachController
from minik8s.control.controllers.volumes.local_volumes import FINALIZER, PROVISIONER, LocalVolumeProvisioner
from minik8s.control.controllers.volumes.recycler import VolumeRecycler
from minik8s.control.controllers.volumes.volume_binder import VolumeBinder
from minik8s.node.simulation.storage import make_storage_manager
from tests.control.old_news import Scene, cases, play
from tests.control.storage_objects import (
    DRIVER,
    create_claim,
    create_disk,
    create_user,
    create_volume,
    report_node,
    set_phase,
)
from tests.helpers.clocks import LoopClock
from tests.sim.control.steered import in_virtual_time, steered_component, steered_controllers

GONE = {"namespace": "default", "name": "gone", "uid": "u1"}


class Detachment(Scene):
    row, controllers, kind = "attach_detach._detach", (AttachDetachController,), VOLUMEATTACHMENTS
    name = attachment_name(DRIVER, "h", "n1")

    async def arrange(self, client):
        await client.create(NODES, {"metadata": {"name": "n1"}})
        await create_disk(client, "data")
        await create_user(client, "db", "data")

    async def provoke(self, client):
        await client.delete(PODS, "db", namespace="default", grace_period_s=0)

    async def cease(self, client):
        await create_user(client, "db", "data")


class ForcedDetachment(Detachment):
    wait_s = 365.0

    async def arrange(self, client):
        await super().arrange(client)
        await report_node(client, "n1", "h", is_ready=False)

    async def cease(self, client):
        await report_node(client, "n1", "h")


class VolumeScene(Scene):
    kind = PERSISTENTVOLUMES

    async def provoke(self, client):
        await set_phase(client, self.kind, self.name, "Released")

    async def cease(self, client):
        await self.patch(client, {"spec": {"persistentVolumeReclaimPolicy": "Retain"}})

    async def state(self, client):
        return await super().state(client), ((await self.document(client)) or {}).get("spec")


class SimulatedVolume(VolumeScene):
    row = "storage.reconcile"

    def running(self):
        return steered_component(lambda client: make_storage_manager(client, clock=LoopClock(), rng=random.Random(1)))

    async def arrange(self, client):
        meta = {"annotations": {volume_matching.PROVISIONED_BY: DRIVER}}
        await create_volume(client, self.name, meta=meta, claimRef=GONE, persistentVolumeReclaimPolicy="Delete")


class LocalVolume(VolumeScene):
    row = "local_volumes._delete_volume"

    def running(self):
        self.directories = SimpleNamespace(remove=AsyncMock())
        config = Config(leader_elect=False, local_volumes=self.directories)
        return steered_controllers(LocalVolumeProvisioner, config=config)

    async def arrange(self, client):
        meta = {"annotations": {volume_matching.PROVISIONED_BY: PROVISIONER}, "finalizers": [FINALIZER]}
        await create_volume(client, self.name, meta=meta, claimRef=GONE, persistentVolumeReclaimPolicy="Delete")

    async def state(self, client):
        return await super().state(client), self.directories.remove.await_count


class RecycledVolume(VolumeScene):
    row, controllers = "recycler.reconcile", (VolumeRecycler,)

    async def arrange(self, client):
        await create_volume(
            client, "victim", hostPath={"path": "/v"}, claimRef=GONE, persistentVolumeReclaimPolicy="Recycle"
        )
        await set_phase(client, PERSISTENTVOLUMES, "victim", "Released")

    async def provoke(self, client):
        await set_phase(client, PODS, "recycler-for-victim", "Succeeded")


class RecyclerPod(Scene):
    row, controllers, kind, name = "recycler._delete_pod", (VolumeRecycler,), PODS, "recycler-for-victim"
    arrange = RecycledVolume.arrange

    async def provoke(self, client):
        await set_phase(client, PERSISTENTVOLUMES, "victim", "Bound")

    async def cease(self, client):
        await set_phase(client, PERSISTENTVOLUMES, "victim", "Released")


class SpareVolume(VolumeScene):
    row, controllers = "volume_binder.reconcile", (VolumeBinder,)

    async def arrange(self, client):
        await create_volume(client, self.name, claim=await create_claim(client, "data"))

    async def provoke(self, client):
        await client.patch(PERSISTENTVOLUMECLAIMS, "data", {"spec": {"volumeName": "another"}}, namespace="default")

    async def cease(self, client):
        await self.patch(client, {"spec": {"claimRef": GONE}})


class ProtectionScene(Scene):
    row = "storage_protection._sync_finalizer"

    async def provoke(self, client):
        await client.delete(self.kind, self.name, namespace=self.namespace)


class ProtectedClaim(ProtectionScene):
    controllers, kind = (storage_protection.ClaimProtectionController,), PERSISTENTVOLUMECLAIMS

    async def arrange(self, client):
        await create_claim(client, self.name)

    async def cease(self, client):
        await create_user(client, "db", self.name)


class ProtectedVolume(ProtectionScene):
    controllers, kind = (storage_protection.VolumeProtectionController,), PERSISTENTVOLUMES

    async def arrange(self, client):
        await create_volume(client, self.name)

    async def cease(self, client):
        await set_phase(client, self.kind, self.name, "Bound")


class ProtectedClass(ProtectionScene):
    controllers, kind = (storage_protection.AttributesClassProtectionController,), VOLUMEATTRIBUTESCLASSES

    async def arrange(self, client):
        await client.create(
            self.kind, {"metadata": {"name": self.name}, "driverName": DRIVER, "parameters": {"a": "b"}}
        )

    async def cease(self, client):
        await create_claim(client, "data", volumeAttributesClassName=self.name)


@pytest.mark.parametrize(
    ("scene", "twist"),
    cases(
        Detachment,
        ForcedDetachment,
        SimulatedVolume,
        LocalVolume,
        RecycledVolume,
        RecyclerPod,
        SpareVolume,
        ProtectedClaim,
        ProtectedVolume,
        ProtectedClass,
    ),
)
@in_virtual_time
async def test_stale_state_causes_no_destructive_write(scene, twist):
    await play(scene(), twist)
