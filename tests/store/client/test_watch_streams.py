"""The watches of a blocking client share a stream, and do not disturb each other there."""

import asyncio

import pytest

from minik8s.store.client import Compacted, StoreClient, watch_feed, watch_streams
from minik8s.store.client.grpc_transports import AsyncioTransport
from minik8s.store.client.member_links import WATCH_PATH
from minik8s.store.services.auth import AuthService
from minik8s.store.services.callers import ANONYMOUS
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.helpers.factories import scenario
from tests.helpers.waiting import until
from tests.store.serving import serving


def values(watch, count):
    return [event.kv.value for _ in range(count) for event in watch.poll(20)]


@scenario
async def test_watches_share_one_stream_that_ends_with_the_last_of_them():
    async with serving() as (service, address):
        with StoreClient(address) as client:
            watches = [await asyncio.to_thread(client.watch, f"key/{number}") for number in range(10)]
            assert (len(service.streams), service.hub.watcher_count) == (1, 10)
            watches.pop().close()
            await until(lambda: service.hub.watcher_count == 9)
            for number in range(10):
                await asyncio.to_thread(client.put, f"key/{number}", str(number))
            for number, watch in enumerate(watches):
                assert await asyncio.to_thread(values, watch, 1) == [b"%d" % number]
                watch.close()
            await until(lambda: not service.streams)


@scenario
async def test_watch_that_ends_before_its_creation_leaves_no_watcher_at_the_member():
    async with serving() as (service, address):
        transport = AsyncioTransport(None)
        channel = transport.connect(address, 10)
        shared = watch_streams.SharedWatchStream(channel.open_stream(WATCH_PATH, ()), transport)
        first, ended, last = [shared.add_watch(rpc.WatchCreateRequest(key=b"key")) for _ in range(3)]
        ended.cancel()
        for watch in (first, last):
            await watch.receive()
        await until(lambda: service.hub.watcher_count == 2)
        await channel.close()
        await transport.close()


@scenario
async def test_stream_asks_for_progress_again_after_each_notification():
    async with serving() as (_, address):
        transport = AsyncioTransport(None)
        channel = transport.connect(address, 10)
        shared = watch_streams.SharedWatchStream(channel.open_stream(WATCH_PATH, ()), transport)
        watch = shared.add_watch(rpc.WatchCreateRequest(key=b"key"))
        await watch.receive()
        for _ in range(2):
            watch.request_progress()
            notification, _ = await watch.receive()
            assert notification.watch_id == -1
        await channel.close()
        await transport.close()


@scenario
async def test_slow_reader_loses_no_event_and_holds_up_no_other_watch(monkeypatch):
    monkeypatch.setattr(watch_feed, "_BUFFER_BYTES", 3000)
    monkeypatch.setattr(watch_streams, "_QUEUED_BYTES_MAX", 3000)
    expected = [b"%d" % number for number in range(30)]
    async with serving() as (service, address):
        with StoreClient(address) as client:
            slow, quick = [await asyncio.to_thread(client.watch, "key") for _ in range(2)]
            for value in expected:
                await asyncio.to_thread(client.put, "key", value)
                assert await asyncio.to_thread(values, quick, 1) == [value]
            await until(lambda: service.hub.watcher_count == 1)
            assert await asyncio.to_thread(values, slow, 30) == expected
            assert len(service.streams) == 2


@scenario
async def test_compacted_and_future_watches_do_not_keep_the_progress_from_another():
    async with serving() as (service, address):
        with StoreClient(address, attempt_timeout_s=0.2) as client:
            idle = await asyncio.to_thread(client.watch, "idle")
            future = await asyncio.to_thread(client.watch, "idle", start_revision=1000)
            for _ in range(3):
                revision = await asyncio.to_thread(client.put, "other", "")
            await service.compact(rpc.CompactionRequest(revision=revision))
            compacted = await asyncio.to_thread(client.watch, "other", start_revision=2)
            with pytest.raises(Compacted):
                await asyncio.to_thread(compacted.poll, 20)
            await until(lambda: idle.resume_revision == revision + 1)
            assert future.resume_revision == 1000


@scenario
async def test_idle_watch_keeps_learning_the_progress_of_its_stream():
    async with serving() as (_, address):
        with StoreClient(address, attempt_timeout_s=0.2, timeout_s=3600) as client:
            idle = await asyncio.to_thread(client.watch, "idle")
            for _ in range(2):
                revision = await asyncio.to_thread(client.put, "other", "")
                await until(lambda revision=revision: idle.resume_revision == revision + 1)


@scenario
async def test_watch_after_a_new_login_does_not_use_the_stream_of_the_old_token():
    async with serving() as (service, address):
        auth = AuthService(service)
        await auth.change("UserAdd", rpc.AuthUserAddRequest(name="root", password="secret"), ANONYMOUS)
        await auth.change("UserGrantRole", rpc.AuthUserGrantRoleRequest(user="root", role="root"), ANONYMOUS)
        with StoreClient(address, user="root", password="secret", timeout_s=10) as client:
            early = await asyncio.to_thread(client.watch, "key")
            await auth.change("AuthEnable", rpc.AuthEnableRequest(), ANONYMOUS)
            late = await asyncio.to_thread(client.watch, "key")
            await asyncio.to_thread(client.put, "key", "value")
            for watch in (early, late):
                assert await asyncio.to_thread(values, watch, 1) == [b"value"]
