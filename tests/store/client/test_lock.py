"""Leases, locks and elections of the client."""

import asyncio
import math

import pytest

from minik8s.store.client import LeaseExpired, LockLost, LockTimeout, StoreUnavailable
from minik8s.store.client.watch import AsyncWatch
from minik8s.store.errors import REQUEST_TIMED_OUT, EtcdError
from minik8s.store.services.concurrency import LockService
from minik8s.wire.etcd import lock_pb2, rpc_pb2
from tests.helpers.clocks import HandClock
from tests.helpers.factories import scenario
from tests.helpers.waiting import until
from tests.store.client.relay import intercept_writes, relay_in_use, relayed


@pytest.fixture
def clock(monkeypatch):
    """The time of the clients."""
    clock = HandClock()
    monkeypatch.setattr("minik8s.store.client.async_client.MachineClock", lambda: clock)
    return clock


@pytest.fixture
def poll_timeouts_s(monkeypatch):
    """The time limit of each wait for the events of a watch that has begun."""
    timeouts_s = []
    poll = AsyncWatch.poll

    def recorded_poll(watch, timeout_s):
        timeouts_s.append(timeout_s)
        return poll(watch, timeout_s)

    monkeypatch.setattr(AsyncWatch, "poll", recorded_poll)
    return timeouts_s


@scenario
async def test_lease_is_renewed_at_another_member_and_learns_of_its_revocation(clock, caplog):
    async with relayed(2, attempt_timeout_s=0.4) as (service, relays, client):
        used, lease = await relay_in_use(client, relays), await client.lease(60)
        used.freeze()
        clock.at_s += 50
        await until(lambda: service.machine.space.leases.get(lease.id).renewals)
        await client.put("key", "", lease=lease)
        clock.at_s += 50
        assert lease.is_alive

        revoked = await client.lease(60)
        service.machine.space.leases.remove(revoked.id)
        clock.at_s += 20
        assert await revoked.wait_until_lost()
        assert f"the lease {revoked.id:x} has expired, or was revoked" in caplog.text
        with pytest.raises(LeaseExpired):
            await client.put("key", "", lease=revoked)


@scenario
async def test_holder_that_could_not_renew_gives_the_lock_up_before_the_store_does(clock):
    async with relayed() as (service, _, client):
        async with client.lock("lock", ttl_s=60) as lock:
            clock.at_s += 60
            assert not lock.is_held
            assert service.mvcc.get(lock.key)
        assert not service.mvcc.get(lock.key)


@scenario
async def test_lock_has_one_holder_and_shares_its_queue_with_the_lock_service():
    async with relayed() as (service, [relay], client):
        theirs = await LockService(service).lock(lock_pb2.LockRequest(name=b"lock"))
        with pytest.raises(LockTimeout):
            await client.lock("lock", wait_s=0)
        cancelled = asyncio.ensure_future(client.lock("lock"))
        await until(lambda: service.mvcc.key_count == 2)
        relay.lose_response(b"lock/")
        waiting = asyncio.ensure_future(client.lock("lock"))
        await until(lambda: service.mvcc.key_count == 3)
        cancelled.cancel()
        await until(lambda: service.mvcc.key_count == 2)
        assert not waiting.done()
        await client.delete(theirs.key)
        lock = await waiting
        assert [(kv.key, kv.create_revision) for kv in await client.range(prefix="lock/")] == [
            (lock.key, lock.revision)
        ]


@scenario
async def test_waiter_leaves_the_queue_when_its_time_has_passed(clock, poll_timeouts_s):
    async with relayed() as (service, _, client):
        await LockService(service).lock(lock_pb2.LockRequest(name=b"lock"))
        waiting = asyncio.ensure_future(client.lock("lock", ttl_s=3600, wait_s=3))
        await until(lambda: poll_timeouts_s)
        clock.at_s += 3
        await until(waiting.done)
        with pytest.raises(LockTimeout):
            await waiting
        await until(lambda: service.mvcc.key_count == 1)


@scenario
async def test_holder_learns_that_its_key_is_deleted_and_cannot_write():
    async with relayed() as (_, _, client), client.lock("lock", ttl_s=3600) as lock:
        await client.delete(lock.key)
        with pytest.raises(LockLost):
            await client.put("key", "", lock=lock)
        assert await lock.wait_until_lost()


@scenario
async def test_watch_of_a_held_lock_ends_when_the_client_gives_the_lease_up(clock):
    async with relayed() as (service, _, client):
        lock = await client.lock("lock", ttl_s=3600)
        await client.get("key")  # Meanwhile, the lock begins to count the time for which it is held.
        clock.at_s += 1  # A shorter hold has no watch.
        await until(lambda: service.hub.watcher_count == 1)
        clock.at_s += 3600  # The store still has the key, so no event ends the watch.
        assert not lock.is_held
        await until(lambda: service.hub.watcher_count == 0)


@scenario
async def test_held_lock_waits_for_its_deletion_without_a_timer(poll_timeouts_s):
    async with relayed() as (_, _, client), client.lock("lock", ttl_s=3600):
        assert await until(lambda: poll_timeouts_s) == [math.inf]


@scenario
async def test_waiter_whose_lease_has_ended_does_not_get_the_lock():
    async with relayed() as (service, _, client):
        first = await client.lock("lock")
        waiting = asyncio.ensure_future(client.lock("lock", ttl_s=3600))
        await until(lambda: service.mvcc.key_count == 2)
        (lease_id,) = [kv.lease for kv in await client.range(prefix="lock/") if kv.key != first.key]
        await service.lease_revoke(rpc_pb2.LeaseRevokeRequest(ID=lease_id))
        await first.release()
        with pytest.raises(LockLost):
            await waiting


@scenario
async def test_observer_sees_each_leader_and_value():
    async with relayed() as (service, _, client):
        assert await client.leader("e") is None
        first = await client.campaign("e", "a1")
        leaders = client.observe("e")
        assert (await anext(leaders)).value == b"a1"
        second = asyncio.ensure_future(client.campaign("e", "b1"))
        await until(lambda: service.mvcc.key_count == 2)
        await first.proclaim("a2")
        await first.release()
        await (await second).proclaim("b2")
        assert [(await anext(leaders)).value for _ in range(3)] == [b"a2", b"b1", b"b2"]
        assert (await client.leader("e")).value == b"b2"
        with pytest.raises(LockLost):
            await first.proclaim("a3")
        await leaders.aclose()


@scenario
async def test_lock_is_not_held_after_a_write_has_found_it_lost(clock):
    async with relayed() as (_, _, client), client.lock("lock") as lock:
        await client.delete(lock.key)
        with pytest.raises(LockLost):
            await client.put("key", "", lock=lock)
        assert not lock.is_held


@scenario
async def test_closing_waits_for_a_silent_store_once_and_not_for_each_lease(clock):
    async def stay_silent(command, propose):
        clock.at_s += 10
        raise EtcdError(REQUEST_TIMED_OUT)

    async with relayed(timeout_s=30) as (service, _, client):
        leases = [await client.lease(3600) for _ in range(5)]
        intercept_writes(service, stay_silent, once=False)
        start_s = clock.at_s
        await client.close()
        assert clock.at_s - start_s == 30
        assert not any(lease.is_alive for lease in leases)


@pytest.mark.parametrize("again", ["release", "close"])
@scenario
async def test_release_that_fails_says_so_and_can_be_repeated(again, clock):
    async def time_out(command, propose):
        clock.at_s += 30
        raise EtcdError(REQUEST_TIMED_OUT)

    async with relayed() as (service, _, client):
        lock = await client.lock("lock", ttl_s=600)
        intercept_writes(service, time_out)
        is_released = await lock.release()
        assert service.mvcc.get(lock.key)
        await (lock.release() if again == "release" else client.close())
        assert not service.mvcc.get(lock.key)
        assert (is_released, await lock.release()) == (False, True)


@scenario
async def test_waiter_is_not_held_up_by_a_store_that_is_down():
    async with relayed(timeout_s=3600, attempt_timeout_s=0.2) as (service, [relay], client):
        await client.lock("lock", ttl_s=3600)
        waiting = asyncio.ensure_future(client.lock("lock", ttl_s=3600))
        await until(lambda: service.mvcc.key_count == 2)
        relay.freeze()
        waiting.cancel()
        await until(waiting.done, within_s=10)
        with pytest.raises(StoreUnavailable):
            await client.lock("lock", wait_s=0)
        relay.thaw()
        await until(lambda: service.mvcc.key_count == 1)
