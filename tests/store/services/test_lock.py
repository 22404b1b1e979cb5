"""Locks: turns in order, and sessions that end."""

import asyncio

import pytest

from minik8s.store.errors import EtcdError
from minik8s.store.services.concurrency import ElectionService, LockService
from minik8s.store.state import commands
from minik8s.wire.etcd import election_pb2, lock_pb2
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.helpers.factories import scenario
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


def delete_and_compact(store, key: bytes) -> None:
    """Apply the commands in one step, as a follower does that catches up."""
    store.machine.apply(commands.DELETE_RANGE + rpc.DeleteRangeRequest(key=key).SerializeToString())
    store.machine.apply(commands.PUT + rpc.PutRequest(key=b"other").SerializeToString())
    store.machine.apply(commands.COMPACT + rpc.CompactionRequest(revision=store.mvcc.revision).SerializeToString())


@scenario
async def test_waiter_gets_the_lock_although_its_release_was_compacted():
    store = service()
    lock = LockService(store)
    async with leased(store, 1, 2):
        await lock.lock(lock_pb2.LockRequest(name=b"l", lease=1))
        waiting = asyncio.ensure_future(lock.lock(lock_pb2.LockRequest(name=b"l", lease=2)))
        await settle()
        delete_and_compact(store, b"l/1")
        await settle()
        assert waiting.result().key == b"l/2"


@scenario
async def test_waiter_gets_no_lock_if_its_session_has_ended_before_its_member_knew():
    store = service()

    async def catch_up() -> None:
        if store.mvcc.get(b"l/1"):
            store.machine.apply(commands.LEASE_REVOKE + rpc.LeaseRevokeRequest(ID=1).SerializeToString())

    store.consensus.read_index = catch_up
    async with leased(store, 1):
        with pytest.raises(EtcdError, match="session is expired"):
            await LockService(store).lock(lock_pb2.LockRequest(name=b"l", lease=1))


@scenario
async def test_observer_of_an_election_continues_after_a_compaction():
    store = service()
    election = ElectionService(store)
    async with leased(store, 1, 2):
        await election.campaign(election_pb2.CampaignRequest(name=b"e", lease=1))
        leaders = election.observe(election_pb2.LeaderRequest(name=b"e"))
        await anext(leaders)
        delete_and_compact(store, b"e/1")
        following = asyncio.ensure_future(anext(leaders))
        await settle()
        await election.campaign(election_pb2.CampaignRequest(name=b"e", lease=2))
        await settle()
        assert election_pb2.LeaderResponse.FromString(following.result()).kv.key == b"e/2"
        await leaders.aclose()
