"""A watch of the client has no gap and no repeat, whatever happens to its member."""

import asyncio

import pytest

from minik8s.store.client import Compacted, PermissionDenied, Put
from minik8s.store.client.watch import has_exact_progress
from minik8s.wire.etcd import rpc_pb2
from tests.factories import scenario
from tests.store.client.faulty import FaultyClient
from tests.store.serving import serving
from tests.store.users import enable_auth


@pytest.mark.parametrize("fault", ["killed", "frozen"])
@scenario
async def test_watch_continues_at_another_member(fault):
    async with serving() as (_, server), FaultyClient(server, attempt_timeout_s=0.05) as client:
        await client.put("k/0", "before")
        watch = await client.watch(prefix="k/", prev_kv=True)
        await client.txn(success=[Put("k/1", ""), Put("k/2", "")])
        assert (await anext(watch)).kv.key == b"k/1"
        if fault == "killed":
            client.transport.streams[0].cancel()
        else:
            client.transport.frozen.add("a:1")
        await client.delete("k/0")
        assert [event.kv.key for event in await watch.poll()] == [b"k/2"]
        (event,) = await watch.poll()
        assert (event.type, event.prev_kv.value) == ("DELETE", b"before")
        assert client.transport.streams[-1].address == "b:1"


@scenario
async def test_idle_watch_survives_a_compaction_and_one_that_is_behind_names_it():
    async with serving() as (_, server), FaultyClient(server, attempt_timeout_s=0.05) as client:
        idle, behind = await client.watch("key"), await client.watch("key")
        await client.put("other", "")
        revision = await client.put("other", "")
        while not client.transport.streams or len(client.transport.streams[0].received) < 2:
            assert not await idle.poll(0.01)
        assert rpc_pb2.WatchResponse.FromString(client.transport.streams[0].received[1]).header.revision == revision
        await client.compact(revision)
        client.transport.streams[0].cancel()
        await client.put("key", "new")
        assert (await anext(idle)).kv.value == b"new"
        with pytest.raises(Compacted, match="needs revision 2, but the store is compacted to 3") as raised:
            await anext(behind)
        assert raised.value.compact_revision == revision


@scenario
async def test_closing_the_client_ends_an_iteration():
    async with serving() as (_, server), FaultyClient(server) as client:
        watch = await client.watch("key")
        await client.put("key", "")
        await anext(watch)
        waiting = asyncio.ensure_future(anext(watch, "ended"))
        await asyncio.sleep(0)
        await client.close()
        assert await waiting == "ended"


@scenario
async def test_watch_beyond_the_permissions_is_denied():
    async with serving() as (service, server), FaultyClient(server, user="alice", password="secret") as client:
        await enable_auth(service)
        with pytest.raises(PermissionDenied):
            await anext(await client.watch("team/", "z"))


def test_progress_of_old_releases_is_not_trusted():
    versions = ["3.4.23", "3.4.31", "3.5.12", "3.5.13", "3.6.0-rc.1", ""]
    assert list(filter(has_exact_progress, versions)) == ["3.4.31", "3.5.13", "3.6.0-rc.1"]
