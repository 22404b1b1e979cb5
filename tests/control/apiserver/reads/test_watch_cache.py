"""What the watch cache answers, and how it gets on when its own watch of the store ends."""

import asyncio
import json

import pytest

from minik8s.api.errors import StatusError
from minik8s.api.request import Request
from minik8s.control.apiserver.core import CoreConfig
from minik8s.control.apiserver.reads.history import StoreHistoryReader
from minik8s.control.apiserver.reads.watch_cache import WatchCacheConfig
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.control.apiserver.faultystores import CuttableStore
from tests.control.apiserver.harness import local_api, local_core, local_store, scenario
from tests.control.apiserver.reads.clients import Client, take
from tests.helpers.clocks import LoopClock
from tests.helpers.waiting import until
from tests.sim.control.steered import in_virtual_time


@scenario
async def test_watch_resumes_from_its_resource_version_after_an_apiserver_restart():
    async with local_store() as store:
        async with local_core(store=store) as before:
            client = Client(before.api)
            start = await client.revision()
            await client.create("a")
            await client.call("delete", "a")
        async with local_core(store=store, seed=2) as after:
            client = Client(after.api)
            stream = await client.watch(resourceVersion=start)
            await client.create("b")
            assert [event[:2] for event in await take(stream, 3)] == [("ADDED", "a"), ("DELETED", "a"), ("ADDED", "b")]
            quiet = Request("watch", "", "v1", "secrets", "default", query={"resourceVersion": start})
            assert await client.handler.watch(quiet)


@scenario
async def test_old_changes_of_events_leave_the_cache_and_watches_still_get_them():
    config = CoreConfig(watch_cache=WatchCacheConfig(event_history_s=0.01, event_history_changes=1))
    async with local_core(config=config) as core:
        client = Client(core.api)
        start = await client.revision()
        for name in "abc":
            body = json.dumps({"metadata": {"name": name}, "involvedObject": {"namespace": "default"}}).encode()
            await client.handler.call(Request("create", "", "v1", "events", "default", body=body))
        await client.revision()
        await until(lambda: len(core.cache.kind_cache(core.api.find_resource("", "v1", "events")).history) == 1)
        watch = Request("watch", "", "v1", "events", "default", query={"resourceVersion": start})
        assert [event[1] for event in await take(await client.handler.watch(watch), 3)] == ["a", "b", "c"]


@scenario
async def test_watch_resumes_although_the_cache_drops_changes_while_the_store_is_read(monkeypatch):
    async with local_core(config=CoreConfig(watch_cache=WatchCacheConfig(history_changes=1))) as core:
        client, read, later = Client(core.api), StoreHistoryReader.read_changes, ["c"]
        await until(lambda: core.cache.is_progress_sound)
        start = await client.revision()

        async def read_during_a_write(*arguments):
            if later:
                await client.create(later.pop())
                await client.revision()
            return await read(*arguments)

        monkeypatch.setattr(StoreHistoryReader, "read_changes", read_during_a_write)
        for name in "ab":
            await client.create(name)
        await client.revision()
        assert [event[1] for event in await take(await client.watch(resourceVersion=start), 3)] == ["a", "b", "c"]


@scenario
async def test_two_api_servers_serve_the_same_state():
    async with local_store() as store, local_core(store=store) as one, local_core(store=store, seed=2) as two:
        first, second = Client(one.api), Client(two.api)
        stream = await second.watch(resourceVersion=await second.revision())
        created = await first.create("a")
        assert (await second.call("list"))["items"] == [created]
        assert (await take(stream, 1))[0][:2] == ("ADDED", "a")


@scenario
async def test_watch_cache_loses_no_events_when_its_store_watch_is_interrupted():
    async with local_store() as store:
        cuttable = CuttableStore(store)
        async with local_core(store=cuttable) as core, local_core(store=store, seed=3) as other:
            client, elsewhere = Client(core.api), Client(other.api)
            stream = await client.watch(resourceVersion=await client.revision())
            await client.create("a")
            cuttable.cut()
            await elsewhere.create("b")
            await elsewhere.call("delete", "a")
            cuttable.mend()
            assert [event[:2] for event in await take(stream, 3)] == [("ADDED", "a"), ("ADDED", "b"), ("DELETED", "a")]


@scenario
async def test_compaction_beyond_the_cache_ends_watches_with_410_and_the_cache_recovers():
    async with local_store() as store:
        cuttable = CuttableStore(store)
        async with local_core(store=cuttable) as core, local_core(store=store, seed=3) as other:
            client, elsewhere = Client(core.api), Client(other.api)
            await client.create("a")
            stream = await client.watch(resourceVersion=await client.revision())
            cuttable.cut()
            await elsewhere.call("delete", "a")
            newest = (await elsewhere.create("b"))["metadata"]["resourceVersion"]
            await store.compact(rpc.CompactionRequest(revision=int(newest)))
            cuttable.mend()
            with pytest.raises(StatusError) as caught:
                await take(stream, 1)
            assert caught.value.reason == "Expired"
            assert [item["metadata"]["name"] for item in (await client.call("list"))["items"]] == ["b"]
            again = await client.watch(resourceVersion=newest)
            await client.create("c")
            assert (await take(again, 1))[0][:2] == ("ADDED", "c")


@scenario
async def test_list_is_consistent_without_progress_notifications():
    async with local_store() as store, local_core(store=store) as core:
        core.cache.is_progress_sound = False
        client = Client(core.api)
        await client.create("a")
        put = rpc.RequestOp(request_put=rpc.PutRequest(key=b"/elsewhere", value=b""))
        newest = (await store.txn(rpc.TxnRequest(success=[put]))).header.revision
        listed = await client.call("list")
        assert listed["metadata"]["resourceVersion"] == str(newest)
        assert [item["metadata"]["name"] for item in listed["items"]] == ["a"]


@scenario
async def test_periodic_compaction_advances_the_watch_cache_revision():
    config = CoreConfig(compaction_interval_s=0.02)
    async with local_core(config=config) as core:
        core.cache.is_progress_sound = False
        client = Client(core.api)
        start = int(await client.revision())

        async def has_gone_on() -> bool:
            return int(await client.revision()) >= start + 3

        await until(has_gone_on)
        assert [item["metadata"]["name"] for item in (await client.call("list"))["items"]] == []
        await client.create("a")
        with pytest.raises(StatusError):
            await client.call("list", resourceVersion=str(start), resourceVersionMatch="Exact")


@scenario
async def test_list_sees_all_previously_acknowledged_writes():
    async with local_api() as api:
        client = Client(api)

        async def write_and_list(number):
            await client.create(f"c{number}")
            return {item["metadata"]["name"] for item in (await client.call("list"))["items"]}

        lists = await asyncio.gather(*(write_and_list(number) for number in range(50)))
        assert all(f"c{number}" in names for number, names in enumerate(lists))


@in_virtual_time
async def test_wait_for_a_revision_ends_although_its_timeout_is_too_short_for_the_clock():
    async with local_core(clock=LoopClock()) as core:
        wait = asyncio.create_task(core.cache.wait_for_revision(core.cache.revision + 1000, 1e-10))
        for _ in range(100):
            await asyncio.sleep(0)
        assert wait.done() and not wait.result()
