"""Two API servers whose writes and responses get lost, or arrive late: each request is executed exactly once."""

import asyncio
import contextlib
import json
import random

import pytest

from minik8s.api.errors import StatusError
from minik8s.tools.verify import history as h
from minik8s.tools.verify.report import verify
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.chaos.api_history import of_store
from tests.control.apiserver.harness import local_core, local_store, running
from tests.control.apiserver.writes.client import Client
from tests.helpers.clocks import LoopClock
from tests.helpers.thorough import seeds
from tests.sim.control.unreliable_store import UnreliableStore
from tests.sim.store.virtual_loop import run

PREFIX = b"/registry/configmaps/default/"
KEYS = ("a", "b", "c")
ALL = ("\0", "\0")
REQUESTS = 50  # of each client


async def _use(client, number, rng, calls):
    """Sends requests one after the other, and records the acknowledged ones. Other errors than 404 and 409 end it."""
    now = asyncio.get_running_loop().time
    known = {}
    for count in range(REQUESTS):
        key, value, begin_s = rng.choice(KEYS), f"{number}.{count}", now()
        body = {"metadata": {"name": key}, "data": {"value": value}}
        way = rng.choice(("create", "patch", "update", "delete")) if key in known else rng.choice(("create", "patch"))
        operation, results = h.Put(key, value), (h.PutResult(),)
        try:
            if way == "create":
                condition = h.Compare(key, "version", 0)
                await client.create("configmaps", body)
            elif way == "patch":
                condition = h.Compare(key, "version", 0, "not_equal")
                await client.patch("configmaps", key, body)
            elif way == "update" or KEYS.index(key) != number:  # Two deletions of one object may both report success.
                condition = h.Compare(key, "mod", known[key])
                body["metadata"]["resourceVersion"] = str(known.pop(key))
                await client.call("update", "configmaps", key, body)
            else:
                condition, operation, results = h.Compare(key, "mod", known[key]), h.Delete(key), (h.DeleteResult(1),)
                await client.call(
                    "delete", "configmaps", key, {"preconditions": {"resourceVersion": str(known.pop(key))}}
                )
        except StatusError as error:
            assert error.code in (404, 409), error
            continue
        revision = client.response.revision
        if isinstance(operation, h.Put):
            known[key] = revision
            assert json.loads(client.response.body)["data"]["value"] == value
        request, response = h.Txn((condition,), (operation,)), h.CallResponse(revision, results, True)
        calls.append(h.RecordedCall(number, "api", begin_s, now(), request, response))


async def _follow(store, replies):
    async for response in store.watch(rpc.WatchCreateRequest(key=PREFIX, range_end=PREFIX + b"z", start_revision=1)):
        for event in response.events:
            is_put, kv = event.type == event.PUT, event.kv
            value = json.loads(kv.value)["data"]["value"] if is_put else ""
            seen = h.KeyValue(kv.key.removeprefix(PREFIX).decode(), value, mod_revision=kv.mod_revision)
            now_s = asyncio.get_running_loop().time()
            replies.append(h.WatchResponse(now_s, kv.mod_revision, (h.Event("put" if is_put else "delete", seen),)))


async def _simulate(seed):
    """Returns the acknowledged requests, and all changes in the store."""
    rng, clock, calls, replies = random.Random(seed), LoopClock(), [], []
    async with contextlib.AsyncExitStack() as stack:
        store = await stack.enter_async_context(local_store(clock=clock))
        await stack.enter_async_context(running(_follow(store, replies)))
        async with asyncio.TaskGroup() as tasks:
            stores = [UnreliableStore(store, rng, tasks) for _ in range(2)]
            cores = [
                await stack.enter_async_context(local_core(clock=clock, seed=rng.getrandbits(32), store=each))
                for each in stores
            ]
            for each in stores:
                each.failure_rate = 0.25
            await asyncio.gather(*(_use(Client(cores[number % 2].api), number, rng, calls) for number in range(4)))
            for each in stores:
                each.failure_rate = 0.0
        await asyncio.sleep(1)
    return calls, h.RecordedWatch(0, "api", *ALL, start_revision=1, replies=tuple(replies))


@pytest.mark.parametrize("seed", seeds(2))
def test_each_store_write_is_applied_exactly_once_despite_lost_responses(seed):
    calls, watch = run(_simulate(seed))
    assert sorted(call.answer.revision for call in calls) == [reply.revision for reply in watch.replies]
    assert {type(call.request.success[0]) for call in calls} == {h.Put, h.Delete}
    report = verify(of_store([*calls, watch]))
    assert report.has_passed, report.violations
