"""What a VolumeAttachment says when its volume is not attached."""

import contextlib

import pytest

from minik8s.api.core_v1 import PERSISTENTVOLUMES
from minik8s.api.storage_v1 import CSINODES, VOLUMEATTACHMENTS
from tests.control.csi.memory_driver import MemoryDriver
from tests.control.storage_objects import DRIVER, create_attachment, create_volume
from tests.node.kubelet.simulated_node import without_threads
from tests.sim.control.steered import settle

FINALIZER = "external-attacher/disks-example-com"


async def create_node_and_volume(client, finalizers):
    spec = {"drivers": [{"name": DRIVER, "nodeID": "1"}]}
    await client.create(CSINODES, {"metadata": {"name": "n1"}, "spec": spec})
    await create_volume(client, "data", meta={"finalizers": finalizers})
    await settle()


async def status_of_new_attachment(client):
    await create_attachment(client, "new", "data")
    await settle(30)
    return (await client.get(VOLUMEATTACHMENTS, "new")).status


@without_threads
async def test_attach_error_has_the_resource_exhausted_code_when_the_node_is_full():
    driver = MemoryDriver()
    async with driver.controllers() as (client, _):
        await create_node_and_volume(client, [])
        driver.is_busy, driver.busy_code = True, "RESOURCE_EXHAUSTED"
        assert (await status_of_new_attachment(client)).attachError.errorCode == 8


@pytest.mark.parametrize("is_lagging", [False, True])
@without_threads
async def test_volume_that_is_being_deleted_is_not_attached(is_lagging):
    async with MemoryDriver().controllers() as (client, transport):
        await create_node_and_volume(client, [FINALIZER])
        await create_attachment(client, "old", "data")
        await settle()
        with transport.lagging("persistentvolumes") if is_lagging else contextlib.nullcontext():
            await client.delete(PERSISTENTVOLUMES, "data")
            status = await status_of_new_attachment(client)
        assert not status.attached
        assert status.attachError.message.endswith('PersistentVolume "data" is marked for deletion')


@pytest.mark.parametrize("has_successor", [False, True])
@without_threads
async def test_volume_that_exists_only_in_the_cache_is_not_attached(has_successor):
    """Without its PersistentVolume, the disk could never be detached."""
    async with MemoryDriver().controllers() as (client, transport):
        await create_node_and_volume(client, [FINALIZER])
        with transport.lagging("persistentvolumes"):
            await client.patch(PERSISTENTVOLUMES, "data", {"metadata": {"finalizers": None}})
            await client.delete(PERSISTENTVOLUMES, "data")
            if has_successor:
                await create_volume(client, "data", handle="other")
            assert not (await status_of_new_attachment(client)).attached
        await settle(300)
        assert (await client.get(VOLUMEATTACHMENTS, "new")).status.attached == has_successor
