"""An error says "not executed" (503), or invites a retry, only if the request has had no effect."""

import contextlib

import pytest

from minik8s.api.request import MERGE_PATCH, Request
from minik8s.control.apiserver.storage.store import StoreError
from tests.control.apiserver.aggregation.scene import Scene
from tests.control.apiserver.harness import ADMIN, local_core, local_store, scenario
from tests.control.apiserver.writes.client import POD, Client, refused
from tests.helpers.clocks import LoopClock
from tests.sim.control.steered import in_virtual_time

LOST = StoreError("UNAVAILABLE", "connection reset")
UNSENT = StoreError("UNAVAILABLE", "connection refused", was_sent=False)
NO_SPACE = StoreError("RESOURCE_EXHAUSTED", "etcdserver: mvcc: database space exceeded")
ORDER = {"metadata": {"generateName": "order-"}}


class ScriptedStore:
    """Each transaction takes the next fate: whether it is executed, and its error. The last fate stays."""

    def __init__(self, store):
        self.store = store
        self.fates = [(True, None)]

    async def txn(self, request):
        is_executed, error = self.fates.pop(0) if len(self.fates) > 1 else self.fates[0]
        response = await self.store.txn(request) if is_executed else None
        if error:
            raise error
        return response

    def __getattr__(self, name):
        return getattr(self.store, name)


@contextlib.asynccontextmanager
async def scripted_api():
    async with local_store(clock=LoopClock(), with_policy=True) as inner:
        store = ScriptedStore(inner)
        async with local_core(clock=LoopClock(), store=store) as core:
            yield Client(core.api), store


async def count_configmaps(client):
    return len((await client.call("list", "configmaps"))["items"])


@pytest.mark.parametrize(
    ("fates", "code", "count"),
    [
        pytest.param([(True, LOST), (False, UNSENT)], 504, 1, id="lost response"),
        pytest.param([(False, LOST), (False, UNSENT)], 504, 0, id="lost request"),
        pytest.param([(False, UNSENT)], 503, 0, id="not sent"),
        pytest.param([(False, NO_SPACE), (True, None)], 503, 0, id="no space"),
    ],
)
@in_virtual_time
async def test_a_create_that_the_store_does_not_confirm_invites_no_retry(fates, code, count):
    async with scripted_api() as (client, store):
        store.fates = list(fates)
        error = await refused(client.create("configmaps", ORDER))
        assert (error.code, error.retry_after_s, await count_configmaps(client)) == (code, 0, count)


@in_virtual_time
async def test_the_write_that_exceeds_the_quota_of_etcd_is_reported_as_executed():
    async with scripted_api() as (client, store):
        store.fates = [(True, NO_SPACE), (True, None)]
        created = await client.create("configmaps", ORDER)
        assert (await client.call("list", "configmaps"))["items"] == [created]


@in_virtual_time
async def test_a_lost_write_is_not_sent_again_to_a_store_whose_revision_has_gone_back():
    async with scripted_api() as (client, store), local_store(clock=LoopClock()) as restored:
        store.store = restored
        store.fates = [(True, LOST), (True, None)]
        error = await refused(client.create("nodes", ORDER))
        assert (error.code, error.retry_after_s) == (504, 0)


@in_virtual_time
async def test_a_collection_that_is_half_deleted_is_not_reported_as_untouched():
    async with scripted_api() as (client, store):
        for _ in range(2):
            await client.create("configmaps", ORDER)
        store.fates = [(True, None), (False, UNSENT)]
        error = await refused(client.call("deletecollection", "configmaps"))
        assert (error.code, error.reason, await count_configmaps(client)) == (504, "Timeout", 1)
        assert str(error).startswith("the request may have been executed, at least in part: the store is not available")
        assert (await refused(client.call("deletecollection", "configmaps"))).code == 503


@in_virtual_time
async def test_an_eviction_that_has_marked_its_pod_is_not_reported_as_not_executed():
    async with scripted_api() as (client, store):
        await client.create("pods", POD)
        store.fates = [(True, None), (False, UNSENT)]
        error = await refused(client.call("create", "pods", "a", {"metadata": {"name": "a"}}, sub="eviction"))
        assert error.code == 504


@pytest.mark.long
@scenario
async def test_a_write_that_an_aggregated_server_does_not_answer_has_an_unknown_outcome(tmp_path):
    place = ("fruit.example.org", "v1", "fruits", "shop", "unanswered")
    async with Scene(tmp_path).playing(stands_in=True) as server:
        handler = server.api.as_user(ADMIN)
        error = await refused(handler.call(Request("patch", *place, body=b"{}", content_type=MERGE_PATCH)))
        assert (error.code, error.retry_after_s) == (504, 0)
        assert (await refused(handler.call(Request("get", *place)))).code == 503
