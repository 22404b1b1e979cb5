"""Watches from before the cache's memory, and reads of exact revisions."""

import pytest

from minik8s.api.encoding.store_values import compress
from minik8s.api.errors import StatusError
from minik8s.control.apiserver.core import CoreConfig
from minik8s.control.apiserver.reads.history import StoreHistoryReader
from minik8s.control.apiserver.reads.watch_cache import WatchCacheConfig
from minik8s.control.apiserver.resources.configmap import CONFIGMAPS
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.control.apiserver.harness import local_api, local_core, local_store, scenario
from tests.control.apiserver.reads.clients import LIST_NAMES, Client, take


@scenario
async def test_watch_older_than_the_watch_cache_history_is_served_from_the_store():
    config = CoreConfig(watch_cache=WatchCacheConfig(history_changes=2))
    async with local_api(config=config) as api:
        client = Client(api)
        await client.create("z")
        start = await client.revision()
        for name in "abc":
            await client.create(name, x="1")
        await client.label("a", x="2")
        await client.call("delete", "z")
        await client.create("d")
        everything = await take(await client.watch(resourceVersion=start), 6)
        assert [event[:2] for event in everything] == [
            ("ADDED", "a"),
            ("ADDED", "b"),
            ("ADDED", "c"),
            ("MODIFIED", "a"),
            ("DELETED", "z"),
            ("ADDED", "d"),
        ]
        assert [event[2] for event in everything] == sorted(event[2] for event in everything)
        selected = await take(await client.watch(resourceVersion=start, labelSelector="x=1"), 4)
        assert [event[:2] for event in selected] == [("ADDED", "a"), ("ADDED", "b"), ("ADDED", "c"), ("DELETED", "a")]


@scenario
async def test_watch_from_a_compacted_resource_version_returns_410():
    async with local_store() as store:
        async with local_core(store=store) as before:
            client = Client(before.api)
            start = await client.revision()
            await client.create("a")
            newest = await client.create("b")
            await store.compact(rpc.CompactionRequest(revision=int(newest["metadata"]["resourceVersion"])))
        async with local_core(store=store, seed=2) as after:
            with pytest.raises(StatusError, match="too old resource version") as caught:
                await Client(after.api).watch(resourceVersion=start)
            assert (caught.value.reason, caught.value.code) == ("Expired", 410)


@scenario
async def test_list_and_watch_at_a_future_resource_version_time_out(monkeypatch):
    monkeypatch.setattr("minik8s.control.apiserver.reads.reader._TOO_LARGE_TIMEOUT_S", 0.05)
    async with local_api() as api:
        client = Client(api)
        for verb in (client.watch, lambda **query: client.call("list", **query)):
            with pytest.raises(StatusError, match="Too large resource version: 999") as caught:
                await verb(resourceVersion="999")
            assert (caught.value.reason, caught.value.retry_after_s) == ("Timeout", 1)


@scenario
async def test_continue_token_of_a_compacted_revision_returns_410():
    async with local_store() as store, local_core(store=store) as core:
        client = Client(core.api)
        for name in LIST_NAMES:
            await client.create(name)
        token = (await client.call("list", limit="2"))["metadata"]["continue"]
        newest = (await client.create("f"))["metadata"]["resourceVersion"]
        await store.compact(rpc.CompactionRequest(revision=int(newest)))
        with pytest.raises(StatusError) as caught:
            await client.call("list", limit="2", **{"continue": token})
        assert caught.value.code == 410


@scenario
async def test_list_with_resource_version_match_exact_returns_the_old_state():
    async with local_api() as api:
        client = Client(api)
        old = (await client.create("a"))["metadata"]["resourceVersion"]
        await client.create("b")
        listed = await client.call("list", resourceVersion=old, resourceVersionMatch="Exact")
        assert [item["metadata"]["name"] for item in listed["items"]] == ["a"]
        assert listed["metadata"]["resourceVersion"] == old


@scenario
async def test_the_history_of_the_store_is_limited_by_the_size_of_objects_when_decompressed(monkeypatch):
    monkeypatch.setattr("minik8s.control.apiserver.reads.history._BYTES_MAX", 10_000)
    value = compress(b'{"metadata":{"name":"a","resourceVersion":"0"},"data":{"x":"%b"}}' % (b"x" * 20_000))
    put = rpc.TxnRequest(success=[{"request_put": {"key": b"/registry/configmaps/default/a", "value": value}}])
    async with local_store() as store:
        first, _ = [(await store.txn(put)).header.revision for _ in range(2)]
        with pytest.raises(StatusError, match="too old resource version"):
            await StoreHistoryReader(store, timeout_s=60).read_changes(CONFIGMAPS, first - 1, first)
