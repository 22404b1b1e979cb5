"""What the store accepts, it can send, or it says why not. Limits for clients do not stop the member's own work."""

import grpc
import pytest

from minik8s.store.errors import EtcdError
from minik8s.store.services.concurrency import ElectionService, LockService
from minik8s.store.services.maintenance import MaintenanceService
from minik8s.wire.etcd import election_pb2, lock_pb2
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.conformance.etcd.processes import open_channel
from tests.helpers.factories import scenario
from tests.helpers.waiting import until
from tests.store import sessions
from tests.store.leases import World
from tests.store.serving import serving


@scenario
async def test_largest_puts_reach_a_watcher_within_the_default_limit_of_grpc():
    store = sessions.service()
    largest = store.config.request_bytes_max - 16
    for key, size_bytes in ((b"a", largest), (b"b", (1 << 20) - 30), (b"a", largest)):
        await store.put(rpc.PutRequest(key=key, value=bytes(size_bytes)).SerializeToString())
    stream = store.open_watch_stream()
    stream.create_watcher(rpc.WatchCreateRequest(key=b"a", range_end=b"c", start_revision=3, prev_kv=True))
    responses = list(map(bytes, stream.take_responses() + stream.take_responses()))
    assert max(map(len, responses)) <= 4 << 20
    assert [event.kv.key for data in responses for event in rpc.WatchResponse.FromString(data).events] == [b"b", b"a"]


@scenario
async def test_response_that_no_client_can_read_is_an_error_that_clients_do_not_retry():
    watch = rpc.WatchRequest(create_request=rpc.WatchCreateRequest(key=b"a", start_revision=1))
    async with serving(response_bytes_max=100) as (service, address), open_channel(address, None) as channel:
        await service.put(rpc.PutRequest(key=b"a", value=bytes(100)).SerializeToString())
        for method, request in (("KV/Range", rpc.RangeRequest(key=b"a")), ("Watch/Watch", watch)):
            with pytest.raises(grpc.aio.AioRpcError, match="RESOURCE_EXHAUSTED"):
                _ = [
                    data async for data in channel.unary_stream(f"/etcdserverpb.{method}")(request.SerializeToString())
                ]


@scenario
async def test_small_limit_for_requests_does_not_stop_the_periodic_tasks():
    async with serving(request_bytes_max=20) as (service, _):
        await until(lambda: service.machine.members, within_s=20)


@scenario
async def test_periodic_tasks_that_keep_failing_show_in_the_status():
    async with World() as world:
        status = MaintenanceService(world.service).status
        await world.grant(1, 5)
        world.service.pending = world.service.config.pending_max
        await world.pass_s(10)
        assert not (await status(rpc.StatusRequest())).errors
        await world.pass_s(30)
        assert "keep failing: etcdserver: too many requests" in str((await status(rpc.StatusRequest())).errors)
        world.service.pending = 0
        await world.pass_s(1)
        assert not (await status(rpc.StatusRequest())).errors


@scenario
async def test_small_keys_fill_the_quota_with_their_index_until_they_are_compacted():
    put = rpc.PutRequest(key=b"a").SerializeToString()
    async with serving(quota_bytes=4000, index_quota_bytes_min=0) as (service, _):
        for _ in range(10):
            await service.put(put)
        service.machine.restore(service.machine.snapshot())
        with pytest.raises(EtcdError, match="database space exceeded"):
            await service.put(put)
        await service.compact(rpc.CompactionRequest(revision=service.mvcc.revision))
        disarm = rpc.AlarmRequest(action="DEACTIVATE", memberID=service.config.member_id, alarm="NOSPACE")
        await MaintenanceService(service).alarm(disarm)
        for _ in range(9):
            await service.put(put)
        with pytest.raises(EtcdError, match="database space exceeded"):
            await service.put(put)


@scenario
async def test_lease_beyond_the_limit_is_refused_until_another_ends():
    grant = rpc.LeaseGrantRequest(TTL=1000)
    async with serving(leases_max=1) as (service, _):
        lease = await service.lease_grant(grant)
        with pytest.raises(EtcdError, match="too many leases: the limit is 1"):
            await service.lease_grant(grant)
        await service.lease_revoke(rpc.LeaseRevokeRequest(ID=lease.ID))
        await service.lease_grant(grant)


@scenario
async def test_watcher_beyond_the_limit_is_refused_until_another_ends():
    create, cancel = rpc.WatchRequest(create_request={"key": b"a"}), rpc.WatchRequest(cancel_request={"watch_id": 0})
    async with serving(watchers_max=1) as (_, address), open_channel(address, None) as channel:
        requests = [request.SerializeToString() for request in (create, create, cancel, create)]
        call = channel.stream_stream("/etcdserverpb.Watch/Watch")(iter(requests))
        responses = [rpc.WatchResponse.FromString(await call.read()) for _ in requests]
    assert [response.canceled for response in responses] == [False, True, True, False]
    assert "too many watchers: the limit is 1" in responses[1].cancel_reason


@scenario
async def test_locks_and_observers_are_refused_at_the_limit_of_watchers():
    store = sessions.service(watchers_max=1)
    store.open_watch_stream().create_watcher(rpc.WatchCreateRequest(key=b"a"))
    with pytest.raises(EtcdError, match="too many watchers"):
        await LockService(store).lock(lock_pb2.LockRequest(name=b"lock"))
    assert store.mvcc.key_count == 0
    await store.put(rpc.PutRequest(key=b"election/1").SerializeToString())
    with pytest.raises(EtcdError, match="too many watchers"):
        await anext(ElectionService(store).observe(election_pb2.LeaderRequest(name=b"election")))
