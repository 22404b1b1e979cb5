"""The garbage collector knows every kind, and a kind that cannot be listed holds up no deletion."""

import asyncio
from functools import partial
from types import SimpleNamespace

import pytest

from minik8s.api import errors
from minik8s.api.apiextensions_v1 import CUSTOMRESOURCEDEFINITIONS
from minik8s.api.core_v1 import CONFIGMAPS, SECRETS
from minik8s.api.kind import Kind
from minik8s.api.meta_v1 import ObjectMeta
from minik8s.api.rbac_v1 import CLUSTERROLES
from minik8s.client.client import Client
from minik8s.client.unstructured import PartialObject
from minik8s.control.apiserver.bodies import background_processing
from minik8s.control.controllers.garbage_collection.garbage_collector import GarbageCollector
from minik8s.control.controllers.garbage_collection.uncached_dependents import list_dependents
from minik8s.control.controllers.shared.controller_refs import owner_reference
from tests.control.apiserver.extensions.samples import define, definition
from tests.control.apiserver.harness import ADMIN, local_api, running
from tests.control.controllers.garbage_collection.owners import (
    HERE,
    collecting,
    create_dependent,
    create_owner,
    left,
)
from tests.control.controllers.running import manager_of
from tests.helpers.clocks import LoopClock
from tests.helpers.factories import in_process_cluster, scenario
from tests.helpers.waiting import until
from tests.sim.control.steered import SteeredTransport, in_virtual_time, settle


def failing_lists(resource, error):
    async def fail(request):
        if (request.verb, request.resource) == ("list", resource):
            raise error

    return fail


@pytest.mark.parametrize("propagation", ["Foreground", "Orphan"])
@in_virtual_time
async def test_a_custom_kind_that_cannot_be_listed_holds_up_no_deletion(propagation, monkeypatch):
    # Virtual time does not wait for the thread in which the API server would work on the definition.
    monkeypatch.setattr(background_processing, "_SMALL_BYTES_OF_EXPRESSIONS", 1 << 20)
    async with collecting() as (client, transport):
        transport.before = failing_lists("gadgets", errors.internal("the conversion webhook is down"))
        await define(client.transport)
        await create_dependent(client, "child", await create_owner(client))
        await settle()
        await client.delete(CONFIGMAPS, "owner", propagation=propagation, **HERE)
        await settle(25)
        assert await left(client, CONFIGMAPS) == {}
        assert await left(client) == ({"child": []} if propagation == "Orphan" else {})


@in_virtual_time
async def test_the_collector_starts_although_a_builtin_kind_cannot_be_listed():
    async with local_api(clock=LoopClock()) as api:
        client, transport = Client(api.as_user(ADMIN), field_manager="test"), SteeredTransport(api.as_user(ADMIN))
        transport.before = failing_lists("secrets", errors.internal("a Secret cannot be decrypted"))
        collector = partial(GarbageCollector, kinds=[CONFIGMAPS, SECRETS])
        async with running(manager_of(Client(transport, field_manager="gc"), collector, clock=LoopClock()).run()):
            await create_owner(client, "child", ownerReferences=[await create_owner(client)])
            await client.delete(CONFIGMAPS, "owner", propagation="Foreground", **HERE)
            await settle(40)
            assert await left(client, CONFIGMAPS) == {}


@in_virtual_time
async def test_a_busy_server_does_not_make_the_collector_overlook_a_dependent():
    async with collecting() as (client, transport):
        owner = await create_owner(client)
        with transport.lagging("secrets"):
            transport.before = failing_lists("secrets", errors.timeout("busy"))
            await create_dependent(client, "child", owner)
            await client.delete(CONFIGMAPS, "owner", propagation="Orphan", **HERE)
            await settle(60)
        await settle(60)
        assert await left(client) == {"child": []}


@in_virtual_time
async def test_a_cached_dependent_is_orphaned_although_its_kind_cannot_be_listed():
    async with collecting() as (client, transport):
        await create_dependent(client, "child", await create_owner(client))
        await settle()
        with transport.lagging("secrets"):
            transport.before = failing_lists("secrets", errors.internal("a Secret cannot be decrypted"))
            await client.create(SECRETS, {"metadata": {"name": "unseen"}}, **HERE)
            await client.delete(CONFIGMAPS, "owner", propagation="Orphan", **HERE)
            await settle(60)
        await settle(60)
        assert await left(client, CONFIGMAPS) == {}
        assert await left(client) == {"child": [], "unseen": []}


@scenario
async def test_foreground_deletion_cascades_to_and_through_a_crd():
    async with in_process_cluster(controllers=[GarbageCollector]) as client:

        async def are_all_gone():
            roles = {role.metadata.name for role in (await client.list(CLUSTERROLES)).items}
            return not (roles & {"owner", "dependent"} or (await client.list(CUSTOMRESOURCEDEFINITIONS)).items)

        async def create_role(name, *owners):
            return await client.create(CLUSTERROLES, {"metadata": {"name": name, "ownerReferences": owners}})

        document = definition()
        document["metadata"]["ownerReferences"] = [owner_reference(await create_role("owner"), CLUSTERROLES)]
        stored = await client.create(CUSTOMRESOURCEDEFINITIONS, document)
        await create_role("dependent", owner_reference(stored, CUSTOMRESOURCEDEFINITIONS))
        await client.delete(CLUSTERROLES, "owner", propagation="Foreground")
        await until(are_all_gone)


@in_virtual_time
async def test_orphan_deletion_waits_for_a_failing_list_from_its_first_failure_on():
    async with collecting() as (client, transport):
        owner = await create_owner(client)
        with transport.lagging("secrets"):
            with transport.lagging("configmaps"):
                await create_dependent(client, "child", owner)
                await client.delete(CONFIGMAPS, "owner", propagation="Orphan", **HERE)
                await settle(60)
                transport.before = failing_lists("secrets", errors.internal("a Secret cannot be decrypted"))
            await settle(8)
            transport.before = None
            await settle(20)
        assert await left(client, CONFIGMAPS) == {}
        assert await left(client) == {"child": []}


@in_virtual_time
async def test_a_dependent_is_collected_once_the_kind_of_its_absent_owner_is_defined(monkeypatch):
    monkeypatch.setattr(background_processing, "_SMALL_BYTES_OF_EXPRESSIONS", 1 << 20)
    async with collecting() as (client, _):
        await create_dependent(
            client, "child", {"apiVersion": "example.com/v1", "kind": "Gadget", "name": "a", "uid": "1"}
        )
        assert await left(client) == {"child": ["a"]}
        await define(client.transport)
        await settle(30)
        assert await left(client) == {}


@pytest.mark.parametrize("api_version", ["extensions/v1beta1", "v1beta1"])
@in_virtual_time
async def test_a_dependent_stays_if_it_names_its_deleted_owner_by_a_version_that_is_not_served(api_version):
    async with collecting() as (client, _):
        await create_dependent(client, "child", await create_owner(client) | {"apiVersion": api_version})
        await settle()
        await client.delete(CONFIGMAPS, "owner", **HERE)
        await settle(60)
        assert await left(client) == {"child": ["owner"]}


@pytest.mark.parametrize("api_version", ["extensions/v1beta1", "v1beta1"])
@in_virtual_time
async def test_dependent_with_an_unserved_owner_version_blocks_foreground_deletion_until_corrected(api_version):
    async with collecting() as (client, _):
        owner = await create_owner(client)
        await create_dependent(client, "child", owner | {"apiVersion": api_version})
        await client.delete(CONFIGMAPS, "owner", propagation="Foreground", **HERE)
        await settle(60)
        assert (await left(client), await left(client, CONFIGMAPS)) == ({"child": ["owner"]}, {"owner": []})
        await client.patch(SECRETS, "child", {"metadata": {"ownerReferences": [owner]}}, **HERE)
        assert (await left(client), await left(client, CONFIGMAPS)) == ({}, {})


@in_virtual_time
async def test_many_kinds_of_a_silent_aggregated_server_delay_a_deletion_no_longer_than_one():
    client = SimpleNamespace(transport=SimpleNamespace(call=lambda request: asyncio.sleep(600)))
    loop = asyncio.get_running_loop()

    async def delay_s(count):
        kinds = [Kind(PartialObject, "metrics.example.com", "v1", f"gauges{number}") for number in range(count)]
        start_s = loop.time()
        async with asyncio.timeout(60):
            assert await list_dependents(client, kinds, ObjectMeta(uid="owner"), failing=kinds) == ([], kinds)
        return loop.time() - start_s

    assert await delay_s(10) == pytest.approx(await delay_s(1), abs=0.1)
