"""The storage controllers destroy nothing for a reason that has ceased, and hit no successor."""

import pytest

from minik8s.api.core_v1 import NODES, PERSISTENTVOLUMECLAIMS, PERSISTENTVOLUMES
from minik8s.api.storage_v1 import CSIDRIVERS, CSINODES, CSISTORAGECAPACITIES, STORAGECLASSES, VOLUMEATTACHMENTS
from minik8s.api.volumes import volume_matching
from minik8s.control.csi.provisioner import FINALIZER
from minik8s.control.csi.snapshot_kinds import VOLUMESNAPSHOTCONTENTS, VOLUMESNAPSHOTS
from tests.control.csi.memory_driver import (
    MemoryDriver,
    create_source,
    define_snapshots,
    request_volume,
    take_snapshot,
)
from tests.control.old_news import Scene, cases, play
from tests.control.storage_objects import DRIVER, create_attachment, create_claim, create_volume, set_phase
from tests.node.kubelet.simulated_node import without_threads
from tests.sim.control.steered import settle

ATTACHER = {"finalizers": ["external-attacher/disks-example-com"]}
CLASS = {"metadata": {"name": "disks"}, "provisioner": DRIVER}


class DriverScene(Scene):
    def running(self):
        self.driver = MemoryDriver()
        return self.driver.controllers()

    async def provoke(self, client):
        await client.delete(self.kind, self.name, namespace=self.namespace)

    async def state(self, client):
        return await super().state(client), len(self.driver.destroyed)


class Unpublishing(DriverScene):
    row, kind, can_cease = "attacher._detach", VOLUMEATTACHMENTS, False

    async def arrange(self, client):
        await create_volume(client, "data")
        await create_attachment(client, self.name, "data", {"annotations": {"csi.alpha.kubernetes.io/node-id": "1"}})


class DetachedVolume(DriverScene):
    row, kind = "attacher._remove_volume_finalizer", PERSISTENTVOLUMES

    async def arrange(self, client):
        await create_volume(client, self.name, meta=ATTACHER)

    async def cease(self, client):
        await create_attachment(client, "late", self.name)


class ObsoleteCapacity(DriverScene):
    row, kind, namespace = "capacity.reconcile", CSISTORAGECAPACITIES, "kube-system"

    async def arrange(self, client):
        await client.create(NODES, {"metadata": {"name": "n1", "labels": {"rack": "1"}}})
        drivers = [{"name": DRIVER, "nodeID": "1", "topologyKeys": ["rack"]}]
        await client.create(CSINODES, {"metadata": {"name": "n1"}, "spec": {"drivers": drivers}})
        await client.create(CSIDRIVERS, {"metadata": {"name": DRIVER}, "spec": {"storageCapacity": True}})
        await client.create(STORAGECLASSES, CLASS)
        await settle()
        self.name = (await client.list(self.kind)).items[0].metadata.name

    async def provoke(self, client):
        await client.delete(STORAGECLASSES, "disks")

    async def cease(self, client):
        await client.create(STORAGECLASSES, CLASS)


class RetainedVolume(DriverScene):
    row, kind = "provisioner._delete_volume", PERSISTENTVOLUMES

    async def arrange(self, client):
        meta = {"annotations": {volume_matching.PROVISIONED_BY: DRIVER}, "finalizers": [FINALIZER]}
        await create_volume(client, self.name, meta=meta, persistentVolumeReclaimPolicy="Delete")

    async def provoke(self, client):
        await set_phase(client, self.kind, self.name, "Released")

    async def cease(self, client):
        await self.patch(client, {"spec": {"persistentVolumeReclaimPolicy": "Retain"}})


class AttachedVolume(RetainedVolume):
    cease = DetachedVolume.cease


class SourceOfClone(DriverScene):
    row, kind = "source_protection.release_source", PERSISTENTVOLUMECLAIMS

    async def arrange(self, client):
        await create_claim(
            client, self.name, meta={"finalizers": ["provisioner.storage.kubernetes.io/cloning-protection"]}
        )

    async def cease(self, client):
        await create_claim(client, "copy", dataSource={"kind": "PersistentVolumeClaim", "name": self.name})


class SourceOfSnapshot(DriverScene):
    row, kind = "source_protection.release_source", PERSISTENTVOLUMECLAIMS

    async def arrange(self, client):
        await define_snapshots(client)
        await create_claim(client, self.name)

    async def provoke(self, client):
        await self.patch(
            client, {"metadata": {"finalizers": ["snapshot.storage.kubernetes.io/pvc-as-source-protection"]}}
        )

    async def cease(self, client):
        await take_snapshot(client, "next", self.name)


class RetainingSnapshot(DriverScene):
    row, kind, policy = "snapshotter._finalize_snapshot", VOLUMESNAPSHOTS, "Retain"

    async def arrange(self, client):
        await create_source(client)
        await define_snapshots(client, self.policy)
        self.snapshot = await take_snapshot(client, "victim")

    async def cease(self, client):
        source = {"apiGroup": VOLUMESNAPSHOTS.group, "kind": "VolumeSnapshot", "name": "victim"}
        await create_claim(client, "restored", dataSource=source)


class ContentOfSnapshot(RetainingSnapshot):
    kind, policy = VOLUMESNAPSHOTCONTENTS, "Delete"

    async def arrange(self, client):
        await super().arrange(client)
        self.name = f"snapcontent-{self.snapshot.metadata.uid}"

    async def provoke(self, client):
        await client.delete(VOLUMESNAPSHOTS, "victim", namespace="default")

    async def replace(self, client):
        document = await self.document(client)
        await self.remove(client)
        document["spec"]["volumeSnapshotRef"]["uid"] = "another"
        await client.create(self.kind, {"metadata": {"name": self.name}, "spec": document["spec"]})


class SnapshotOfContent(DriverScene):
    row, kind = "snapshot_contents._finalize_content", VOLUMESNAPSHOTCONTENTS

    async def arrange(self, client):
        await define_snapshots(client)
        spec = {"driver": DRIVER, "deletionPolicy": "Delete", "source": {"snapshotHandle": "s"}}
        spec["volumeSnapshotRef"] = {"namespace": "default", "name": "gone"}
        await client.create(self.kind, {"metadata": {"name": self.name}, "spec": spec})

    async def cease(self, client):
        await self.patch(client, {"spec": {"deletionPolicy": "Retain"}})

    async def state(self, client):
        """A retained content may go, but not its snapshot, and not its successor's finalizer."""
        document = await self.document(client)
        is_successor = document is not None and not document["metadata"].get("deletionTimestamp")
        return is_successor and document["metadata"]["finalizers"], len(self.driver.destroyed)


@pytest.mark.parametrize(
    ("scene", "twist"),
    cases(
        Unpublishing,
        DetachedVolume,
        ObsoleteCapacity,
        RetainedVolume,
        AttachedVolume,
        SourceOfClone,
        SourceOfSnapshot,
        RetainingSnapshot,
        ContentOfSnapshot,
        SnapshotOfContent,
    ),
)
@without_threads
async def test_stale_state_causes_no_destructive_write(scene, twist):
    await play(scene(), twist)


@pytest.mark.parametrize("is_recorded", [False, True])
@without_threads
async def test_unusable_new_volume_is_deleted_only_if_no_persistent_volume_has_its_name(is_recorded):
    driver = MemoryDriver()
    driver.size_bytes = 1
    async with driver.controllers() as (client, transport):
        await client.create(STORAGECLASSES, CLASS)
        driver.is_busy = True
        claim = await request_volume(client, "data")
        with transport.lagging("persistentvolumes"):
            if is_recorded:
                await create_volume(client, f"pvc-{claim.metadata.uid}")
            driver.is_busy = False
            await settle()
            assert bool(driver.destroyed) != is_recorded
