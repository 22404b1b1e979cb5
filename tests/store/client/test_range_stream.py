"""A streamed range has one revision, or ends with an error."""

import asyncio

import pytest

from minik8s.store.client import AsyncStoreClient, Compacted, PermissionDenied, StoreClient, StoreUnavailable
from minik8s.wire.etcd import rpc_pb2
from tests.helpers.factories import scenario
from tests.store.client.relay import relay_in_use, relayed
from tests.store.serving import serving
from tests.store.users import enable_auth

KEYS = [b"k/%02d" % number for number in range(24)]  # They have more than the buffers of a connection take.


async def fill(service, value_bytes=1_000_000):
    for key in KEYS:
        await service.put(rpc_pb2.PutRequest(key=key, value=bytes(value_bytes)).SerializeToString())


@scenario
async def test_parts_of_both_clients_are_the_result_of_range():
    async with relayed() as (service, [relay], client):
        await fill(service, 100_000)
        for options in ({}, {"limit": 15}, {"revision": 14}, {"keys_only": True}, {"after": "k/20"}, {"after": "k/x"}):

            def read_blocking(options=options):
                with StoreClient(relay.address) as blocking_client:
                    return list(blocking_client.range_stream(prefix="k/", **options))

            whole = await client.range(prefix="k/", **options)
            parts = [part async for part in client.range_stream(prefix="k/", **options)]
            assert [kv for part in parts for kv in part] == whole.kvs
            assert {(part.count, part.revision) for part in parts} == {(whole.count, whole.revision)}
            assert await asyncio.to_thread(read_blocking) == parts


@pytest.mark.parametrize("fault", ["reset", "freeze"])
@scenario
async def test_another_member_continues_at_the_same_revision(fault):
    async with relayed(2, attempt_timeout_s=1) as (service, relays, client):
        await fill(service)
        parts = client.range_stream(prefix="k/", limit=20)
        keys = [kv.key for kv in await anext(parts)]
        await client.delete(prefix="k/")
        getattr(await relay_in_use(client, relays), fault)()
        keys += [kv.key async for part in parts for kv in part]
        assert keys == KEYS[:20]


@scenario
async def test_stream_that_cannot_continue_at_its_revision_raises_compacted():
    async with relayed(2) as (service, relays, client):
        await fill(service)
        parts = client.range_stream(prefix="k/")
        await anext(parts)
        await client.compact(await client.put("k/23", "later"))
        (await relay_in_use(client, relays)).reset()
        with pytest.raises(Compacted):
            [part async for part in parts]


@scenario
async def test_compaction_before_the_first_part_moves_the_read_to_a_later_revision():
    async with relayed() as (service, _, client):
        await fill(service, 1)
        admit_and_read = service._admit_and_read

        async def compact_first(request, caller, *, is_streamed):
            if is_streamed:
                service._admit_and_read = admit_and_read
                await client.delete("k/00")
                await client.compact(service.mvcc.revision)
            return await admit_and_read(request, caller, is_streamed=is_streamed)

        service._admit_and_read = compact_first
        assert [kv.key async for part in client.range_stream(prefix="k/") for kv in part] == KEYS[1:]


@scenario
async def test_stream_without_a_response_ends_after_the_timeout():
    async with relayed() as (service, _, client):
        await fill(service, 1)
        admit_and_read = service._admit_and_read

        async def hang(request, caller, *, is_streamed):
            if is_streamed:
                await asyncio.Event().wait()
            return await admit_and_read(request, caller, is_streamed=False)

        service._admit_and_read = hang
        with pytest.raises(StoreUnavailable):
            await anext(client.range_stream(prefix="k/", timeout_s=1))


@scenario
async def test_user_streams_only_the_keys_that_it_may_read():
    async with serving() as (service, address), AsyncStoreClient(address, user="alice", password="secret") as client:
        await enable_auth(service)
        await client.put("team/a", "1")
        assert [kv.value async for part in client.range_stream(prefix="team/") for kv in part] == [b"1"]
        with pytest.raises(PermissionDenied):
            await anext(client.range_stream(prefix=""))


@scenario
async def test_continued_stream_ends_at_its_limit_within_a_part():
    async with relayed(2) as (service, relays, client):
        await fill(service, 500_000)
        parts = client.range_stream(prefix="k/", limit=21)
        keys = [kv.key for kv in await anext(parts)]
        (await relay_in_use(client, relays)).reset()
        keys += [kv.key async for part in parts for kv in part]
        assert keys == KEYS[:21]
