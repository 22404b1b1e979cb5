"""Locks: turns in order, and sessions that end."""

import asyncio

import pytest

from minik8s.store.errors import EtcdError
from minik8s.store.services.concurrency import LockService
from minik8s.wire.etcd import lock_pb2
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.store.sessions import leased, service


async def settle() -> None:
    for _ in range(50):
        await asyncio.sleep(0)


def test_lock_is_granted_in_order_of_arrival():
    async def main() -> None:
        store = service()
        lock = LockService(store)
        async with leased(store, 1, 2, 3):
            first = await lock.lock(lock_pb2.LockRequest(name=b"l", lease=1))
            assert first.key == b"l/1"
            second, third = (asyncio.ensure_future(lock.lock(lock_pb2.LockRequest(name=b"l", lease=n))) for n in (2, 3))
            await settle()
            assert not second.done()
            await lock.unlock(lock_pb2.UnlockRequest(key=first.key))
            assert (await second).key == b"l/2"
            assert not third.done()
            await store.lease_revoke(rpc.LeaseRevokeRequest(ID=2))
            assert (await third).key == b"l/3"
            assert (await lock.lock(lock_pb2.LockRequest(name=b"l", lease=3))).key == b"l/3"

    asyncio.run(main())


def test_lock_request_without_a_lease_is_granted_a_60_second_lease():
    async def main() -> None:
        store = service()
        answer = await LockService(store).lock(lock_pb2.LockRequest(name=b"l"))
        lease = store.mvcc.get(answer.key).lease
        assert answer.key == b"l/%x" % lease
        assert store.machine.space.leases.get(lease).ttl_s == 60

    asyncio.run(main())


def test_cancelled_waiter_leaves_the_queue():
    async def main() -> None:
        store = service()
        lock = LockService(store)
        async with leased(store, 1, 2):
            await lock.lock(lock_pb2.LockRequest(name=b"l", lease=1))
            waiting = asyncio.ensure_future(lock.lock(lock_pb2.LockRequest(name=b"l", lease=2)))
            await settle()
            assert store.mvcc.get(b"l/2")
            waiting.cancel()
            with pytest.raises(asyncio.CancelledError):
                await waiting
            assert store.mvcc.get(b"l/2") is None
            assert not store.streams

    asyncio.run(main())


def test_session_that_expires_while_waiting_gets_an_error():
    async def main() -> None:
        store = service()
        lock = LockService(store)
        async with leased(store, 1, 2):
            await lock.lock(lock_pb2.LockRequest(name=b"l", lease=1))
            waiting = asyncio.ensure_future(lock.lock(lock_pb2.LockRequest(name=b"l", lease=2)))
            await settle()
            await store.lease_revoke(rpc.LeaseRevokeRequest(ID=2))
            with pytest.raises(EtcdError, match="session is expired"):
                await waiting

    asyncio.run(main())
