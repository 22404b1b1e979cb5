"""A volume is its driver and handle, whatever becomes of its PersistentVolumes, and each has a timer of its own."""

import contextlib

import pytest

from minik8s.api.core_v1 import EVENTS, NAMESPACES, NODES, PERSISTENTVOLUMES, PODS
from minik8s.api.storage_v1 import VOLUMEATTACHMENTS
from minik8s.api.volumes.attachments import attachment_name
from minik8s.control.controllers.volumes.attach_detach import LOST_S, AttachDetachController
from tests.control.storage_objects import DRIVER, create_attachment, create_disk, create_user, report_node
from tests.sim.control.steered import in_virtual_time, settle, steered_controllers


@contextlib.asynccontextmanager
async def two_nodes():
    async with steered_controllers(AttachDetachController) as (client, _):
        for name in ("n1", "n2"):
            await client.create(NODES, {"metadata": {"name": name}})
        yield client


async def attached(client, after_s=5):
    """Returns the PersistentVolume and the node of each VolumeAttachment that is not being deleted."""
    await settle(after_s)
    listed = [each for each in (await client.list(VOLUMEATTACHMENTS)).items if not each.metadata.deletionTimestamp]
    return sorted(f"{each.spec.source.persistentVolumeName} on {each.spec.nodeName}" for each in listed)


async def remove_pod(client, name):
    await client.delete(PODS, name, namespace="default", grace_period_s=0)


@in_virtual_time
async def test_disk_that_two_persistent_volumes_name_is_on_one_node_at_a_time():
    async with two_nodes() as client:
        await client.create(NAMESPACES, {"metadata": {"name": "other"}})
        await create_disk(client, "original")
        await create_disk(client, "restored", namespace="other")
        await create_user(client, "a", "original")
        await settle()
        await create_user(client, "b", "restored", "n2", namespace="other")
        assert await attached(client) == ["original on n1"]
        [event] = (await client.list(EVENTS, namespace="other")).items
        assert event.message.endswith("Volume is already used by 1 pod(s) in different namespaces")
        await remove_pod(client, "a")
        assert await attached(client) == ["restored on n2"]


@in_virtual_time
async def test_disk_stays_attached_for_a_pod_whose_persistent_volume_is_gone():
    async with two_nodes() as client:
        await create_disk(client, "data")
        await create_user(client, "db", "data")
        await settle()
        await client.patch(PERSISTENTVOLUMES, "data", {"metadata": {"finalizers": None}})
        await client.delete(PERSISTENTVOLUMES, "data")
        await client.patch(PODS, "db", {"metadata": {"labels": {"any": "change"}}}, namespace="default")
        assert await attached(client) == ["data on n1"]
        await remove_pod(client, "db")
        assert await attached(client) == []


@in_virtual_time
async def test_mounted_disk_without_a_persistent_volume_is_recognized_by_the_status_of_its_node():
    async with two_nodes() as client:
        await report_node(client, "n1", "h")
        await settle()
        await create_attachment(client, attachment_name(DRIVER, "h", "n1"), "gone")
        await create_disk(client, "restored")
        await create_user(client, "db", "restored", "n2")
        assert await attached(client) == ["gone on n1"]
        await report_node(client, "n1")
        assert await attached(client) == ["restored on n2"]


@pytest.mark.parametrize("is_node_deleted", [False, True])
@in_virtual_time
async def test_each_volume_of_a_lost_node_waits_for_its_own_six_minutes(is_node_deleted):
    async with two_nodes() as client:
        for name in ("first", "second"):
            await create_disk(client, name, handle=name)
            await create_user(client, name, name)
        await report_node(client, "n1", "first", "second", is_ready=False)
        await settle()
        slow_attacher = {"metadata": {"finalizers": ["example.com/attacher"]}}
        await client.patch(VOLUMEATTACHMENTS, attachment_name(DRIVER, "first", "n1"), slow_attacher)
        if is_node_deleted:
            await client.delete(NODES, "n1")
        await remove_pod(client, "first")
        await settle(300)
        await remove_pod(client, "second")
        assert await attached(client, 50) == ["first on n1", "second on n1"]
        assert await attached(client, 300) == ["second on n1"]
        assert await attached(client, 20) == []


@in_virtual_time
async def test_timer_of_a_volume_starts_anew_after_a_pod_has_needed_it_again():
    async with two_nodes() as client:
        await create_disk(client, "data")
        await report_node(client, "n1", "h", is_ready=False)
        for _ in range(2):
            await create_user(client, "db", "data")
            await settle()
            await remove_pod(client, "db")
            assert await attached(client, LOST_S - 10) == ["data on n1"]


@in_virtual_time
async def test_volume_leaves_a_node_that_is_out_of_service_at_once():
    async with two_nodes() as client:
        await create_disk(client, "data")
        await create_user(client, "db", "data")
        await report_node(client, "n1", "h", is_ready=False)
        await settle()
        await remove_pod(client, "db")
        taint = {"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}
        await client.patch(NODES, "n1", {"spec": {"taints": [taint]}})
        assert await attached(client) == []


@pytest.mark.parametrize(("state", "expected"), [("running", ["data on n1"]), ("waiting", [])])
@in_virtual_time
async def test_pod_that_is_being_deleted_needs_its_volume_only_while_a_container_runs(state, expected):
    async with two_nodes() as client:
        await create_disk(client, "data")
        await create_user(client, "db", "data")
        container = {"name": "c", "image": "i", "imageID": "", "ready": False, "restartCount": 0, "state": {state: {}}}
        status = {"status": {"containerStatuses": [container]}}
        await client.patch(PODS, "db", status, namespace="default", subresource="status")
        await settle()
        await client.delete(PODS, "db", namespace="default")
        assert await attached(client) == expected
