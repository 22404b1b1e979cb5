"""A snapshot is ready only if the driver says so, and each failure reaches its status."""

from minik8s.api.core_v1 import EVENTS
from minik8s.control.csi.context import Can
from minik8s.control.csi.snapshot_kinds import VOLUMESNAPSHOTCONTENTS, VOLUMESNAPSHOTS
from tests.control.csi.memory_driver import MemoryDriver, create_source, define_snapshots, take_snapshot
from tests.control.storage_objects import DRIVER
from tests.node.kubelet.simulated_node import without_threads
from tests.sim.control.steered import settle


async def status_of(client, name):
    await settle(120)
    return (await client.get(VOLUMESNAPSHOTS, name, namespace="default")).status


@without_threads
async def test_a_failure_is_in_the_status_and_in_an_event_until_the_snapshot_succeeds():
    driver = MemoryDriver()
    async with driver.controllers() as (client, _):
        await create_source(client)
        await define_snapshots(client)
        driver.is_busy = True
        await take_snapshot(client, "s")
        status = await status_of(client, "s")
        assert not status.readyToUse and "busy" in status.error.message
        events = (await client.list(EVENTS, namespace="default")).items
        assert ("s", "SnapshotCreationFailed") in [(event.involvedObject.name, event.reason) for event in events]
        driver.is_busy = False
        await settle(1000)
        status = await status_of(client, "s")
        assert (status.readyToUse, status.error) == (True, None)


@without_threads
async def test_a_snapshot_for_which_there_is_no_room_can_be_deleted():
    driver = MemoryDriver()
    async with driver.controllers() as (client, _):
        await create_source(client)
        await define_snapshots(client)
        driver.is_busy = True
        driver.busy_code = "RESOURCE_EXHAUSTED"
        await take_snapshot(client, "s")
        await settle()
        await client.delete(VOLUMESNAPSHOTS, "s", namespace="default")
        await settle(120)
        assert not (await client.list(VOLUMESNAPSHOTS)).items


@without_threads
async def test_a_content_whose_snapshot_the_driver_does_not_have_is_not_ready():
    async with MemoryDriver().controllers(Can.LIST_SNAPSHOTS) as (client, _):
        await define_snapshots(client)
        spec = {"driver": DRIVER, "deletionPolicy": "Retain", "source": {"snapshotHandle": "none"}}
        spec["volumeSnapshotRef"] = {"namespace": "default", "name": "s"}
        await client.create(VOLUMESNAPSHOTCONTENTS, {"metadata": {"name": "c"}, "spec": spec})
        snapshot = {"metadata": {"name": "s"}, "spec": {"source": {"volumeSnapshotContentName": "c"}}}
        await client.create(VOLUMESNAPSHOTS, snapshot, namespace="default")
        status = await status_of(client, "s")
        assert not status.readyToUse and "can not find snapshot for snapshotID none" in status.error.message
