"""Lists and gets: which combinations of options are refused, in which words; pages, tokens, exact revisions."""

import asyncio

import pytest

from minik8s.api.errors import StatusError
from minik8s.api.request import Request
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.control.apiserver.harness import local_api, local_core, local_store, scenario
from tests.control.apiserver.reads.clients import Client, token


@scenario
async def test_forged_continue_token_for_another_namespace_is_rejected():
    async with local_api() as api:
        client = Client(api)
        secret = Request("create", "", "v1", "configmaps", "kube-public", body=b'{"metadata":{"name":"other"}}')
        await client.handler.call(secret)
        await client.create("z")
        revision = int(await client.revision())
        for start in ("default/z", "a", "kube-public/a", "default"):
            forged = token(v="meta.k8s.io/v1", rv=revision, start=start)
            request = Request("list", "", "v1", "configmaps", "kube-system", query={"continue": forged})
            with pytest.raises(StatusError, match="continue key is not valid"):
                await client.handler.call(request)


@scenario
async def test_expired_continue_token_error_offers_a_token_for_an_inconsistent_list():
    async with local_store() as store, local_core(store=store) as core:
        client = Client(core.api)
        for name in "abcd":
            await client.create(name)
        first = await client.call("list", limit="2")
        await client.call("delete", "c")
        newest = (await client.create("bb"))["metadata"]["resourceVersion"]
        await store.compact(rpc.CompactionRequest(revision=int(newest)))
        with pytest.raises(StatusError, match="The provided continue parameter is too old") as caught:
            await client.call("list", limit="2", **{"continue": first["metadata"]["continue"]})
        status = caught.value.status()
        assert (status["code"], status["reason"]) == (410, "Expired")
        rest = await client.call("list", limit="1", **{"continue": status["metadata"]["continue"]})
        assert [item["metadata"]["name"] for item in rest["items"]] == ["bb"]
        assert rest["metadata"]["resourceVersion"] == newest
        rest = await client.call("list", limit="5", **{"continue": rest["metadata"]["continue"]})
        assert [item["metadata"]["name"] for item in rest["items"]] == ["d"]


async def items(client, **query):
    return [item["metadata"]["name"] for item in (await client.call("list", **query))["items"]]


@scenario
async def test_list_with_limit_and_resource_version_is_exact_unless_not_older_than_is_set():
    async with local_api() as api:
        client = Client(api)
        await client.create("a")
        old = await client.revision()
        await client.create("b")
        assert await items(client, resourceVersion=old, limit="5") == ["a"]
        assert await items(client, resourceVersion=old, resourceVersionMatch="Exact") == ["a"]
        assert await items(client, resourceVersion=old) == ["a", "b"]
        assert await items(client, resourceVersion=old, limit="5", resourceVersionMatch="NotOlderThan") == ["a", "b"]


@scenario
async def test_get_accepts_a_current_or_zero_resource_version_and_rejects_a_future_one(monkeypatch):
    monkeypatch.setattr("minik8s.control.apiserver.reads.reader._TOO_LARGE_TIMEOUT_S", 0.05)
    async with local_api() as api:
        client = Client(api)
        created = await client.create("a")
        assert await client.call("get", "a", resourceVersion=created["metadata"]["resourceVersion"]) == created
        assert await client.call("get", "a", resourceVersion="0") == created  # Any: the cache is there by now.
        with pytest.raises(StatusError, match="Too large resource version: 999"):
            await client.call("get", "a", resourceVersion="999")
        with pytest.raises(StatusError, match='configmaps "b" not found'):
            await client.call("get", "b", resourceVersion="0")


@scenario
async def test_exact_list_at_a_future_resource_version_times_out_with_504(monkeypatch):
    monkeypatch.setattr("minik8s.control.apiserver.reads.reader._TOO_LARGE_TIMEOUT_S", 0.05)
    async with local_api() as api:
        with pytest.raises(StatusError, match="Too large resource version: 999") as caught:
            await Client(api).call("list", resourceVersion="999", resourceVersionMatch="Exact")
        assert (caught.value.code, caught.value.retry_after_s) == (504, 1)


@scenario
async def test_get_sees_all_writes_acknowledged_by_another_apiserver():
    async with local_store() as store, local_core(store=store) as one, local_core(store=store, seed=2) as two:
        writer, reader = Client(one.api), Client(two.api)

        async def write_and_get(number):
            await writer.create(f"c{number}")
            labelled = await writer.label(f"c{number}", x="1")
            assert await reader.call("get", f"c{number}") == labelled
            await writer.call("delete", f"c{number}")
            with pytest.raises(StatusError, match="not found"):
                await reader.call("get", f"c{number}")

        await asyncio.gather(*(write_and_get(number) for number in range(40)))
