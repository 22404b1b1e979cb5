"""Controllers get their work done on an object that a client changes before each of their writes."""

import pytest

from minik8s.api.apps_v1 import REPLICASETS
from minik8s.api.core_v1 import CONFIGMAPS, PODS
from minik8s.api.request import Request
from minik8s.control.controllers.garbage_collection.garbage_collector import GarbageCollector
from minik8s.control.controllers.shared.controller_refs import owner_reference
from minik8s.control.controllers.workloads.replicaset import ReplicaSetController
from tests.sim.control.steered import in_virtual_time, settle, steered_controllers


def keep_busy(client, transport, kind, *, at_write=0, change=None):
    """Changes an annotation before each write of a kind, and also applies `change` before the write of that number."""
    count = 0

    async def interfere(request: Request) -> None:
        nonlocal count
        if request.resource == kind.plural and request.verb in ("patch", "delete"):
            count += 1
            metadata = {"annotations": {"count": str(count)}} | (change if count == at_write else {})
            await client.patch(kind, request.name, {"metadata": metadata}, namespace="default")

    transport.before = interfere


async def create_owner_and_dependent(client):
    owner = await client.create(CONFIGMAPS, {"metadata": {"name": "owner"}}, namespace="default")
    metadata = {"name": "dependent", "ownerReferences": [owner_reference(owner, CONFIGMAPS)]}
    await client.create(CONFIGMAPS, {"metadata": metadata}, namespace="default")
    await settle()


async def delete_owner(client, policy):
    """Returns the metadata of the ConfigMaps that stay, by name."""
    await client.delete(CONFIGMAPS, "owner", namespace="default", propagation=policy)
    await settle(30)
    left = await client.list(CONFIGMAPS, namespace="default")
    return {configmap.metadata.name: configmap.metadata for configmap in left.items}


@pytest.mark.parametrize(("policy", "left"), [("Background", []), ("Foreground", []), ("Orphan", ["dependent"])])
@in_virtual_time
async def test_deletion_of_a_busy_owner_with_a_busy_dependent_ends(policy, left):
    async with steered_controllers(GarbageCollector) as (client, transport):
        await create_owner_and_dependent(client)
        keep_busy(client, transport, CONFIGMAPS)
        assert list(await delete_owner(client, policy)) == left


@in_virtual_time
async def test_busy_dependent_stays_if_it_loses_its_reference_before_the_last_read():
    async with steered_controllers(GarbageCollector) as (client, transport):
        await create_owner_and_dependent(client)
        keep_busy(client, transport, CONFIGMAPS, at_write=3, change={"ownerReferences": None})
        assert list(await delete_owner(client, "Background")) == ["dependent"]


@in_virtual_time
async def test_busy_dependent_keeps_an_owner_that_it_gets_after_the_last_read():
    async with steered_controllers(GarbageCollector) as (client, transport):
        await create_owner_and_dependent(client)
        other = await client.create(CONFIGMAPS, {"metadata": {"name": "other"}}, namespace="default")
        change = {"ownerReferences": [owner_reference(other, CONFIGMAPS)]}
        keep_busy(client, transport, CONFIGMAPS, at_write=4, change=change)
        left = await delete_owner(client, "Orphan")
        assert [reference.name for reference in left["dependent"].ownerReferences] == ["other"]
        assert "owner" not in left


@in_virtual_time
async def test_busy_pod_is_adopted_and_released():
    async with steered_controllers(ReplicaSetController) as (client, transport):
        labels = {"app": "web"}
        pod = {"metadata": {"name": "busy", "labels": labels}, "spec": {"containers": [{"name": "c", "image": "i"}]}}
        await client.create(PODS, pod, namespace="default")
        await settle()
        keep_busy(client, transport, PODS)
        spec = {"selector": {"matchLabels": labels}, "template": pod}
        await client.create(REPLICASETS, {"metadata": {"name": "web"}, "spec": spec}, namespace="default")
        await settle()
        assert (await client.get(PODS, "busy", namespace="default")).metadata.ownerReferences
        await client.patch(PODS, "busy", {"metadata": {"labels": None}}, namespace="default")
        await settle()
        assert not (await client.get(PODS, "busy", namespace="default")).metadata.ownerReferences
