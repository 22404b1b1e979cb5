"""A member that runs out of something refuses the newcomer, and continues."""

import asyncio
import gc
import json
import resource
import socket
import tracemalloc
from contextlib import ExitStack, contextmanager, suppress
from operator import eq, gt, lt, ne
from pathlib import Path

import aiohttp
import grpc
import pytest

from minik8s.kit.crypto import tls
from minik8s.kit.rpc import frames
from minik8s.kit.time.clock import SystemClock
from minik8s.store.client import AsyncStoreClient, OutcomeUnknown, StoreError
from minik8s.store.client.operations import Get, Put
from minik8s.store.errors import EtcdError
from minik8s.store.raft.life import CallKind, MemberLife
from minik8s.store.services import read_budget
from minik8s.store.services.concurrency import ElectionService
from minik8s.store.services.maintenance import MaintenanceService
from minik8s.store.state import long_reads
from minik8s.wire.etcd import election_pb2
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.conformance.etcd.processes import open_channel
from tests.helpers.factories import scenario
from tests.helpers.waiting import until
from tests.kit.rpc.peer import Peer
from tests.store import costly_requests, sessions
from tests.store.services.watched_history import WatchedHistory, events
from tests.store.serving import serving
from tests.store.state import operations


@scenario
async def test_client_learns_that_a_write_with_too_large_a_response_was_applied():
    async with serving() as (service, address), AsyncStoreClient(address) as client:
        await client.put("large", bytes(1_000_000))
        reads = [Get("large")] * 100
        with pytest.raises(StoreError, match="the response is too large") as refusal:
            await client.txn(success=reads)
        assert not isinstance(refusal.value, OutcomeUnknown)
        with pytest.raises(OutcomeUnknown, match="the write was applied"):
            await client.txn(success=[*reads, Put("key", "")])
        assert service.mvcc.get(b"key").version == 1


@scenario
async def test_too_large_a_response_is_refused_over_json():
    async with serving() as (service, address), aiohttp.ClientSession() as session:
        await service.put(rpc.PutRequest(key=b"abc", value=bytes(1_000_000)).SerializeToString())
        body = json.dumps({"success": [{"request_range": {"key": "YWJj"}}] * 100})
        async with session.post(f"http://{address}/v3/kv/txn", data=body) as response:
            assert (response.status, (await response.json())["code"]) == (429, 8)


@scenario
async def test_transaction_that_scans_the_same_keys_too_often_is_refused_before_the_log():
    service = sessions.service(repeated_visits_max=200)
    for number in range(100):
        await service.put(rpc.PutRequest(key=b"k%d" % number).SerializeToString())
    compare = rpc.Compare(key=b"k", range_end=b"l", result="GREATER")
    page = operations.get("k", range_end=b"l", count_only=True)
    sorted_page = operations.get("k", range_end=b"l", limit=1, sort_order="DESCEND")
    for compares, read, is_refused in ((3, page, False), (4, page, True), (3, sorted_page, True)):
        nested = operations.nested([operations.put("a"), read], compare=[compare] * compares)
        index = service.consensus.last_index
        with pytest.raises(EtcdError, match="too many keys") if is_refused else ExitStack():
            await service.txn(rpc.TxnRequest(success=[nested]).SerializeToString())
        assert (service.consensus.last_index == index) is is_refused


@scenario
async def test_transaction_that_waits_for_a_joining_member_is_judged_by_the_keys_that_arrive():
    service = sessions.service(repeated_visits_max=200)
    service.life = MemberLife("new", wait_s=100)
    request = rpc.TxnRequest(success=[operations.put("a"), *[operations.get("k", range_end=b"l")] * 4])
    waiting = asyncio.create_task(service.txn(request.SerializeToString()))
    await asyncio.sleep(0)
    for number in range(100):
        service.mvcc.put(b"k%d" % number, b"", 0)
    service.mvcc.commit()
    service.life.update(has_state=True, is_current=True)
    with pytest.raises(EtcdError, match="too many keys"):
        await waiting
    assert service.mvcc.get(b"a") is None


async def service_with_deleted_keys(**limits):
    """It has 300 keys at revision 301, of which the last 20 are left."""
    service = sessions.service(**limits)
    for number in range(300):
        await service.put(rpc.PutRequest(key=b"k%03d" % number, value=bytes(20)).SerializeToString())
    await service.delete_range(rpc.DeleteRangeRequest(key=b"k", range_end=b"k280").SerializeToString())
    return service


@pytest.mark.parametrize(
    "scan",
    [
        operations.get("k", range_end=b"l", revision=301, count_only=True),
        operations.get("k", range_end=b"l", limit=1, sort_order="DESCEND"),
        operations.nested([], compare=[rpc.Compare(key=b"k", range_end=b"l", result="GREATER")]),
    ],
    ids=["past revision", "long read", "long comparison"],
)
@scenario
async def test_deleted_keys_count_for_a_transaction_that_scans_them(monkeypatch, scan):
    monkeypatch.setattr(long_reads, "_KEYS_AT_ONCE_MAX", 10)
    service = await service_with_deleted_keys(repeated_visits_max=200)
    page = operations.get("k", range_end=b"l", limit=5)
    await service.txn(rpc.TxnRequest(success=[operations.put("a"), scan, *[page] * 10]).SerializeToString())
    with pytest.raises(EtcdError, match="too many keys"):
        await service.txn(rpc.TxnRequest(success=[operations.put("a"), scan, scan]).SerializeToString())
    assert service.mvcc.get(b"a").version == 1


@scenario
async def test_unsent_response_with_deleted_keys_counts_for_the_next_long_read(monkeypatch):
    monkeypatch.setattr(read_budget, "_WAIT_S", 0)
    service = await service_with_deleted_keys(read_keys_max=500)
    request = rpc.RangeRequest(key=b"k", range_end=b"l", revision=301).SerializeToString()
    unsent = await service.range_in_pieces(request, "")
    with pytest.raises(EtcdError, match="too many requests"):
        await service.range(request)
    assert rpc.RangeResponse.FromString(bytes(unsent)).count == 300


@scenario
async def test_transaction_that_sorts_large_values_too_often_is_refused_before_the_log():
    service = sessions.service()
    for key in (b"k1", b"k2"):
        await service.put(rpc.PutRequest(key=key, value=bytes(1_000_000)).SerializeToString())
    read = operations.get("k", range_end=b"l", keys_only=True, sort_order="ASCEND", sort_target="VALUE")
    await service.txn(rpc.TxnRequest(success=[operations.put("a"), *[read] * 60]).SerializeToString())
    index = service.consensus.last_index
    with pytest.raises(EtcdError, match="too many bytes to sort"):
        await service.txn(rpc.TxnRequest(success=[operations.put("a"), *[read] * 100]).SerializeToString())
    assert service.consensus.last_index == index


@pytest.mark.parametrize(("result", "operator"), [("EQUAL", eq), ("NOT_EQUAL", ne), ("GREATER", gt), ("LESS", lt)])
@scenario
async def test_comparison_of_a_large_value_copies_only_as_much_as_the_request_has(result, operator):
    service = sessions.service()
    await service.lease_grant(rpc.LeaseGrantRequest(ID=7, TTL=100))
    for key, value in ((b"k", b"b" * 1_000_000), (b"k" * 5000, b""), (b"k" * 5000, b"b")):
        await service.put(rpc.PutRequest(key=key, value=value, lease=7).SerializeToString())
        for expected in (b"", b"a", b"b", b"c", value[:-1], value, value + b"b"):
            compare = rpc.Compare(key=key, target="VALUE", result=result, value=expected)
            request = rpc.TxnRequest(compare=[compare]).SerializeToString()
            tracemalloc.start()
            try:
                response = await service.txn(request)
                assert tracemalloc.get_traced_memory()[1] < 100_000 + 4 * len(request)
            finally:
                tracemalloc.stop()
            assert rpc.TxnResponse.FromString(response).succeeded is operator(value, expected)


@scenario
async def test_responses_that_a_client_does_not_read_take_little_memory():
    request = rpc.RangeRequest(key=b"a").SerializeToString()
    async with serving() as (service, address):
        await service.put(rpc.PutRequest(key=b"a", value=bytes(900_000)).SerializeToString())
        peer = await Peer.connect(int(address.rpartition(":")[2]))
        fields = {":method": "POST", ":path": "/etcdserverpb.KV/Range", "content-type": "application/grpc"}
        tracemalloc.start()
        try:
            for stream_id in range(1, 200, 2):
                head = frames.encode_frame(frames.HEADERS, frames.END_HEADERS, stream_id, peer.encoder.encode(fields))
                peer.send(head, peer.message(stream_id, request))
            while (await peer.read(frames.HEADERS)).stream_id != stream_id:
                pass
            assert tracemalloc.get_traced_memory()[1] < 10_000_000
        finally:
            tracemalloc.stop()
            peer.writer.close()


@scenario
async def test_large_metadata_is_served_and_too_large_metadata_fails_only_its_call():
    request = rpc.PutRequest(key=b"a").SerializeToString()
    async with serving() as (_, address), open_channel(address, None) as channel:
        watch = channel.stream_stream("/etcdserverpb.Watch/Watch")()
        await watch.write(rpc.WatchRequest(create_request={"key": b"a"}).SerializeToString())
        await watch.read()
        put = channel.unary_unary("/etcdserverpb.KV/Put")
        with pytest.raises(grpc.aio.AioRpcError, match="the metadata is too large: the limit is 131072"):
            await put(request, metadata=[("note", "x" * 200_000)])
        await put(request, metadata=[("note", "x" * 30_000)])
        assert rpc.WatchResponse.FromString(await watch.read()).events[0].kv.version == 1


@contextmanager
def open_files_limit(count):
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (count, before[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, before)


def is_closed(connection):
    with suppress(BlockingIOError):
        with suppress(ConnectionResetError):
            connection.recv(1, socket.MSG_DONTWAIT)
        return True
    return False


@pytest.mark.parametrize("has_tls", [False, True])
@scenario
async def test_silent_connections_leave_descriptors_for_the_member(has_tls, tmp_path):
    identity = tls.CertificateAuthority(tmp_path).issue("store", user="store", hosts=["127.0.0.1"]) if has_tls else None
    async with serving(identity) as (_, address):
        port = int(address.rpartition(":")[2])
        with ExitStack() as stack:
            clients = [stack.enter_context(socket.socket()) for _ in range(300)]
            stack.enter_context(open_files_limit(len(list(Path("/proc/self/fd").iterdir())) + 250))
            for client in clients:
                client.connect(("127.0.0.1", port))
                await asyncio.sleep(0)
            await until(lambda: is_closed(clients[-1]), within_s=8)
            assert not is_closed(clients[0])
            for _ in range(100):
                stack.enter_context(socket.socket())


@scenario
async def test_streams_that_wait_to_send_a_large_event_share_it():
    service = sessions.service()
    for value in (b"x", b"y", b"z"):
        await service.put(rpc.PutRequest(key=b"a", value=value * 1_400_000).SerializeToString())
    responses = []
    tracemalloc.start()
    try:
        for number in range(20):
            stream = service.open_watch_stream()
            stream.create_watcher(rpc.WatchCreateRequest(key=b"a", start_revision=3 + number % 2, prev_kv=True))
            responses += stream.take_responses()
        assert tracemalloc.get_traced_memory()[1] < 1_000_000
    finally:
        tracemalloc.stop()
    [event] = rpc.WatchResponse.FromString(bytes(responses[-1])).events
    assert (event.prev_kv.value, event.kv.value) == (b"y" * 1_400_000, b"z" * 1_400_000)


@pytest.mark.parametrize(("key_count", "value_bytes", "fragment"), [(10_500, 400, False), (300, 20_000, True)])
def test_streams_that_wait_to_send_a_revision_with_many_small_events_share_them(key_count, value_bytes, fragment):
    history = WatchedHistory()
    keys = [f"{number:05}" for number in range(key_count)]
    history.put(*keys, value="x" * value_bytes)
    taken = []
    tracemalloc.start()
    try:
        for number in range(5):
            stream = history.open()
            history.watch(keys[number], "a", stream, start_revision=2, fragment=fragment)
            stream.take_responses()
            taken.append(next(responses for _ in range(100) if (responses := stream.take_responses())))
        assert tracemalloc.get_traced_memory()[0] < 2.5 * key_count * value_bytes
    finally:
        tracemalloc.stop()
    for number, responses in enumerate(taken):
        decoded = [rpc.WatchResponse.FromString(bytes(response)) for response in responses]
        assert events(decoded) == [("put", key, 2) for key in keys[number:]]


@scenario
async def test_observers_that_wait_to_send_a_large_value_share_it():
    service = sessions.service()
    request = election_pb2.LeaderRequest(name=b"e")
    observers = [ElectionService(service).observe(request) for _ in range(20)]
    for value in (b"x" * 1_400_000, b"y" * 1_400_000):
        await service.put(rpc.PutRequest(key=b"e/1", value=value).SerializeToString())
        responses = [await anext(observer) for observer in observers]
        assert all(response.pieces[-1] is service.mvcc.get(b"e/1").framed for response in responses)
        assert election_pb2.LeaderResponse.FromString(bytes(responses[0])).kv.value == value
    for observer in observers:
        await observer.aclose()


@scenario
async def test_long_read_is_refused_while_unsent_responses_hold_too_many_keys(monkeypatch):
    monkeypatch.setattr(read_budget, "_WAIT_S", 0)
    service = sessions.service(read_keys_max=500)
    for number in range(300):
        await service.put(rpc.PutRequest(key=b"k%d" % number, value=bytes(20)).SerializeToString())
    request = rpc.RangeRequest(key=b"k", range_end=b"l").SerializeToString()
    unsent = await service.range_in_pieces(request, "")
    with pytest.raises(EtcdError, match="too many requests"):
        await service.range(request)
    assert await service.range(rpc.RangeRequest(key=b"k", range_end=b"l", limit=10).SerializeToString())
    del unsent
    assert rpc.RangeResponse.FromString(await service.range(request)).count == 300


@scenario
async def test_long_read_is_refused_if_its_member_is_found_damaged_while_it_waits_for_room():
    service = await service_with_deleted_keys(read_keys_max=500)
    await service.read_budget.take(500)
    request = rpc.RangeRequest(key=b"k", range_end=b"l", revision=301, serializable=True)
    waiting = asyncio.create_task(service.range(request.SerializeToString()))
    await asyncio.sleep(0)
    service.life.update(damage="it differs")
    service.read_budget.give_back(500)
    with pytest.raises(EtcdError, match="this member is damaged"):
        await waiting


@pytest.mark.parametrize("call", ["range", "reading txn", "writing txn"])
@scenario
async def test_request_that_waits_for_a_quorum_leaves_room_for_backups_hashes_and_local_reads(monkeypatch, call):
    monkeypatch.setattr(read_budget, "_WAIT_S", 0)
    service = sessions.service(read_keys_max=500)
    for number in range(300):
        await service.put(rpc.PutRequest(key=b"k%d" % number).SerializeToString())
    has_quorum, is_waiting = asyncio.Event(), asyncio.Event()

    async def admit(kind):
        if kind is CallKind.CURRENT:
            is_waiting.set()
            await has_quorum.wait()

    monkeypatch.setattr(service, "admit", admit)
    read = operations.get("k", range_end=b"l")
    txn = rpc.TxnRequest(success=[operations.put("a"), read] if call == "writing txn" else [read])
    method, request = (service.range, read.request_range) if call == "range" else (service.txn, txn)
    waiting = asyncio.create_task(method(request.SerializeToString()))
    await is_waiting.wait()

    maintenance = MaintenanceService(service)
    assert [response async for response in maintenance.snapshot(rpc.SnapshotRequest())]
    assert (await maintenance.hash_kv(rpc.HashKVRequest())).hash
    assert await service.range(rpc.RangeRequest(key=b"k", range_end=b"l", serializable=True).SerializeToString())
    has_quorum.set()
    assert await waiting


@scenario
async def test_hashes_and_backups_give_back_their_room(monkeypatch):
    monkeypatch.setattr(read_budget, "_WAIT_S", 0)
    maintenance = MaintenanceService(sessions.service(read_keys_max=500))
    for _ in range(2):
        await maintenance.hash_kv(rpc.HashKVRequest())
        backup = maintenance.snapshot(rpc.SnapshotRequest())
        await anext(backup)
        with pytest.raises(EtcdError, match="too many requests"):
            await maintenance.hash_kv(rpc.HashKVRequest())
        await backup.aclose()


def test_copied_response_is_refused_until_an_unsent_one_is_freed():
    budget = read_budget.ReadBudget(keys_max=500, clock=SystemClock())
    unsent = budget.admit_copy(bytes(10_000))
    with pytest.raises(EtcdError, match="too many requests"):
        budget.admit_copy(bytes(10_000))
    del unsent
    assert bytes(budget.admit_copy(bytes(10_000))) == bytes(10_000)


@scenario
async def test_cancelled_watch_keeps_no_compacted_values_until_a_garbage_collection():
    call = ("etcdserverpb.Watch/Watch", [rpc.WatchRequest(create_request={"key": b"a", "start_revision": 1})])
    async with serving() as (service, address):
        gc.disable()
        tracemalloc.start()
        try:
            for _ in range(3):
                await service.put(rpc.PutRequest(key=b"a", value=bytes(1_400_000)).SerializeToString())
            peer = await costly_requests.send_burst(int(address.rpartition(":")[2]), [call])
            while len((await peer.read(frames.DATA)).payload) < 1000:
                pass
            peer.writer.transport.abort()
            await service.put(rpc.PutRequest(key=b"a").SerializeToString())
            await service.compact(rpc.CompactionRequest(revision=service.mvcc.revision))
            service.hub.events.clear_caches()
            await until(lambda: tracemalloc.get_traced_memory()[0] < 1_000_000, within_s=20)
        finally:
            tracemalloc.stop()
            gc.enable()


@pytest.mark.long
def test_member_with_little_memory_survives_bursts_of_costly_requests(tmp_path):
    asyncio.run(costly_requests.run(tmp_path, request_count=9 * 60, seed=1, burst=60))
