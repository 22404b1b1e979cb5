"""A claim stays while it is being copied, and a volume does not leave its data behind."""

from minik8s.api.core_v1 import PERSISTENTVOLUMECLAIMS, PERSISTENTVOLUMES
from minik8s.api.storage_v1 import VOLUMEATTACHMENTS
from minik8s.api.volumes import volume_matching
from minik8s.api.volumes.attachments import attachment_name
from minik8s.control.csi.provisioner import FINALIZER
from minik8s.control.csi.snapshot_kinds import VOLUMESNAPSHOTCONTENTS
from tests.control.csi.memory_driver import (
    MemoryDriver,
    create_source,
    define_snapshots,
    request_volume,
    take_snapshot,
)
from tests.control.storage_objects import DRIVER, create_attachment, create_claim, create_volume, set_phase
from tests.node.kubelet.simulated_node import without_threads
from tests.sim.control.steered import settle

OURS = {"annotations": {volume_matching.PROVISIONED_BY: DRIVER}}


async def names(client, kind):
    await settle(30)
    return [each.metadata.name for each in (await client.list(kind)).items]


@without_threads
async def test_deleted_claim_stays_until_its_snapshot_is_ready():
    driver = MemoryDriver()
    async with driver.controllers() as (client, _):
        await create_source(client)
        await define_snapshots(client)
        driver.is_busy = True
        await take_snapshot(client, "last")
        await settle()
        await client.delete(PERSISTENTVOLUMECLAIMS, "data", namespace="default")
        assert await names(client, PERSISTENTVOLUMECLAIMS) == ["data"]
        driver.is_busy = False
        await settle(120)
        assert await names(client, PERSISTENTVOLUMECLAIMS) == []


@without_threads
async def test_no_snapshot_is_begun_of_a_claim_that_is_being_deleted():
    async with MemoryDriver().controllers() as (client, _):
        await create_source(client)
        await define_snapshots(client)
        kept = {"metadata": {"finalizers": ["example.com/kept"]}}
        await client.patch(PERSISTENTVOLUMECLAIMS, "data", kept, namespace="default")
        await client.delete(PERSISTENTVOLUMECLAIMS, "data", namespace="default")
        await take_snapshot(client, "late")
        assert await names(client, VOLUMESNAPSHOTCONTENTS) == []


@without_threads
async def test_deleted_claim_stays_until_its_clone_is_bound():
    driver = MemoryDriver()
    async with driver.controllers() as (client, _):
        await create_source(client)
        driver.is_busy = True
        await request_volume(client, "copy", dataSource={"kind": "PersistentVolumeClaim", "name": "data"})
        await settle()
        await client.delete(PERSISTENTVOLUMECLAIMS, "data", namespace="default")
        assert await names(client, PERSISTENTVOLUMECLAIMS) == ["copy", "data"]
        driver.is_busy = False
        await settle(120)
        [_, volume] = await names(client, PERSISTENTVOLUMES)
        await client.patch(PERSISTENTVOLUMECLAIMS, "copy", {"spec": {"volumeName": volume}}, namespace="default")
        assert await names(client, PERSISTENTVOLUMECLAIMS) == ["copy"]


@without_threads
async def test_no_snapshot_is_begun_of_a_claim_that_is_protected_only_in_the_cache():
    """The snapshot of its successor would have the old claim's data."""
    driver = MemoryDriver()
    async with driver.controllers() as (client, transport):
        await create_source(client)
        await define_snapshots(client)
        driver.is_busy = True
        await take_snapshot(client, "first")
        [first] = await names(client, VOLUMESNAPSHOTCONTENTS)
        with transport.lagging("persistentvolumeclaims"):
            await client.patch(PERSISTENTVOLUMECLAIMS, "data", {"metadata": {"finalizers": None}}, namespace="default")
            await client.delete(PERSISTENTVOLUMECLAIMS, "data", namespace="default")
            await request_volume(client, "data")
            await take_snapshot(client, "second")
            assert await names(client, VOLUMESNAPSHOTCONTENTS) == [first]


@without_threads
async def test_no_clone_is_made_of_a_claim_that_is_protected_only_in_the_cache():
    driver = MemoryDriver()
    async with driver.controllers() as (client, transport):
        await create_source(client)
        driver.is_busy = True
        await request_volume(client, "copy", dataSource={"kind": "PersistentVolumeClaim", "name": "data"})
        await settle()
        with transport.lagging("persistentvolumeclaims"):
            await client.patch(PERSISTENTVOLUMECLAIMS, "data", {"metadata": {"finalizers": None}}, namespace="default")
            await client.delete(PERSISTENTVOLUMECLAIMS, "data", namespace="default")
            await create_claim(client, "data")
            driver.is_busy = False
            await settle(120)
            assert await names(client, PERSISTENTVOLUMES) == ["data"]


@without_threads
async def test_volume_without_the_finalizer_gets_it_while_bound_and_is_deleted_when_released():
    driver = MemoryDriver()
    async with driver.controllers() as (client, _):
        for phase in ("Bound", "Released"):
            name = phase.lower()
            await create_volume(client, name, handle=name, meta=OURS, persistentVolumeReclaimPolicy="Delete")
            await set_phase(client, PERSISTENTVOLUMES, name, phase)
        await settle()
        assert FINALIZER in (await client.get(PERSISTENTVOLUMES, "bound")).metadata.finalizers
        assert [request.volume_id for request in driver.destroyed] == ["released"]


@without_threads
async def test_released_volume_that_this_provisioner_has_not_made_stays():
    driver, other = MemoryDriver(), "other.example.com"
    volumes = {
        "by-hand": {},
        "other-driver": {"meta": OURS, "csi": {"driver": other, "volumeHandle": "h"}},
        "other-provisioner": {"meta": {"annotations": {volume_matching.PROVISIONED_BY: other}}},
    }
    async with driver.controllers() as (client, _):
        for name, fields in volumes.items():
            await create_volume(client, name, persistentVolumeReclaimPolicy="Delete", **fields)
            await set_phase(client, PERSISTENTVOLUMES, name, "Released")
        await settle(30)
        listed = (await client.list(PERSISTENTVOLUMES)).items
        assert [each.metadata.name for each in listed if not each.metadata.deletionTimestamp] == list(volumes)
        assert not driver.destroyed


@without_threads
async def test_other_disk_of_a_replaced_persistent_volume_is_not_detached():
    driver = MemoryDriver()
    async with driver.controllers() as (client, _):
        await create_volume(client, "data", handle="new")
        name = attachment_name(DRIVER, "old", "n1")
        meta = {
            "finalizers": ["external-attacher/disks-example-com"],
            "annotations": {"csi.alpha.kubernetes.io/node-id": "1"},
        }
        await create_attachment(client, name, "data", meta)
        await client.delete(VOLUMEATTACHMENTS, name)
        await settle()
        assert not driver.destroyed
        assert "was replaced" in (await client.get(VOLUMEATTACHMENTS, name)).status.detachError.message
