"""A write with an id is applied once, and each repeat gets its first outcome or an error that says why not."""

import asyncio
import io
import tracemalloc
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import grpc
import pytest

from minik8s.store import errors, write_ids
from minik8s.store.backups import backup
from minik8s.store.errors import EtcdError, EtcdErrorKind
from minik8s.store.services.auth import AuthService
from minik8s.store.services.service_config import ServiceConfig
from minik8s.store.services.sessions import SessionService
from minik8s.store.state import commands, sessions, snapshot
from minik8s.store.state.digest import digest_steps
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.wire.etcd import rpc_pb2 as rpc
from minik8s.wire.minik8s.sessions_pb2 import OpenSessionRequest
from tests.helpers.scenario import scenario
from tests.store.leases import World
from tests.store.serving import serving
from tests.store.users import Call, enable_auth, log_in

PUT = rpc.PutRequest(key=b"team/a", value=b"1", prev_kv=True)
_PATHS = {
    rpc.PutRequest: "KV/Put",
    rpc.DeleteRangeRequest: "KV/DeleteRange",
    rpc.TxnRequest: "KV/Txn",
    rpc.RangeRequest: "KV/Range",
    rpc.CompactionRequest: "KV/Compact",
    rpc.LeaseGrantRequest: "Lease/LeaseGrant",
    rpc.LeaseRevokeRequest: "Lease/LeaseRevoke",
}


class Store:
    """Calls a member with plain gRPC. An error is returned as its code and text."""

    def __init__(self, service, channel) -> None:
        self.service, self.machine, self._channel = service, service.machine, channel
        self.metadata = ()

    async def open(self, path: str = write_ids.OPEN_PATH) -> int | EtcdErrorKind:
        response = await self._call(path, b"", ())
        return response if isinstance(response, EtcdErrorKind) else rpc.LeaseGrantResponse.FromString(response).ID

    async def send(self, request, write_id: str | None = None) -> bytes | EtcdErrorKind:
        metadata = () if write_id is None else ((write_ids.METADATA_KEY, write_id),)
        return await self._call(f"/etcdserverpb.{_PATHS[type(request)]}", request.SerializeToString(), metadata)

    async def log_in(self, user: str) -> None:
        self.metadata = (await log_in(self.service, user)).metadata

    async def _call(self, path: str, request: bytes, metadata: tuple) -> bytes | EtcdErrorKind:
        try:
            return await self._channel.unary_unary(path)(request, timeout=60, metadata=self.metadata + metadata)
        except grpc.aio.AioRpcError as error:
            return EtcdErrorKind(error.code().name, error.details())


@asynccontextmanager
async def served(**limits: int) -> AsyncIterator[Store]:
    async with serving(**limits) as (service, address), grpc.aio.insecure_channel(address) as channel:
        yield Store(service, channel)


async def open_session(world: World) -> int:
    return (await SessionService(world.service).open(OpenSessionRequest(), "")).ID


async def put_once(world: World, write_id: str) -> bytes:
    call = Call(((write_ids.METADATA_KEY, write_id),))
    return await SessionService(world.service).write_once(
        commands.PUT, world.service.put, PUT.SerializeToString(), call
    )


@pytest.mark.parametrize(
    "write",
    [
        PUT,
        rpc.DeleteRangeRequest(key=b"\0", range_end=b"\0", prev_kv=True),
        rpc.TxnRequest(compare=[{"key": PUT.key, "version": 1}], success=[{"request_put": PUT}]),
        rpc.LeaseGrantRequest(TTL=100),
        rpc.LeaseGrantRequest(ID=8, TTL=100),
        rpc.LeaseRevokeRequest(ID=7),
    ],
    ids=["put", "deletion", "transaction", "grant", "grant with an id", "revocation"],
)
@scenario
async def test_repeat_gets_the_first_response_and_changes_nothing_also_after_a_snapshot(write):
    async with served() as store:
        await store.send(rpc.LeaseGrantRequest(ID=7, TTL=100))
        await store.send(PUT)
        write_id = f"{await store.open()}-1"
        first = await store.send(write, write_id)
        assert isinstance(first, bytes)
        await store.send(PUT)
        digest = sum(digest_steps(store.machine))
        assert await store.send(write, write_id) == first
        store.machine.restore(list(store.machine.snapshot()))
        assert await store.send(write, write_id) == first
        assert sum(digest_steps(store.machine)) == digest


@pytest.mark.parametrize(
    ("write", "cure", "error"),
    [
        (rpc.PutRequest(key=b"a", lease=8), rpc.LeaseGrantRequest(ID=8, TTL=100), errors.LEASE_NOT_FOUND),
        (rpc.LeaseGrantRequest(ID=7, TTL=100), rpc.LeaseRevokeRequest(ID=7), errors.LEASE_EXISTS),
    ],
    ids=["in the log", "before the log"],
)
@scenario
async def test_refused_write_is_not_applied_by_a_late_copy(write, cure, error):
    async with served() as store:
        await store.send(rpc.LeaseGrantRequest(ID=7, TTL=100))
        session = await store.open()
        assert await store.send(write, f"{session}-1") == error
        await store.send(cure)
        store.machine.restore(list(store.machine.snapshot()))
        assert await store.send(write, f"{session}-1") == error
        assert isinstance(await store.send(write, f"{session}-2"), bytes)


@scenario
async def test_repeat_of_the_write_that_filled_the_store_is_no_error_and_a_new_session_can_make_room():
    async with served(quota_bytes=1500) as store:
        session, large = await store.open(), rpc.PutRequest(key=b"a", value=bytes(1000))
        first = await store.send(large, f"{session}-1")
        assert isinstance(first, bytes)
        assert await store.send(large, f"{session}-1") == first
        assert await store.send(large, f"{session}-2") == errors.NO_SPACE
        assert isinstance(await store.send(rpc.DeleteRangeRequest(key=b"a"), f"{await store.open()}-1"), bytes)


@scenario
async def test_write_with_an_earlier_reused_unknown_or_malformed_id_is_refused():
    async with served() as store:
        session = await store.open()
        await store.send(PUT, f"{session}-5")
        assert await store.send(PUT, f"{session}-4") == errors.WRITE_SUPERSEDED
        assert await store.send(rpc.PutRequest(key=b"b"), f"{session}-5") == errors.WRITE_ID_REUSED
        assert await store.send(PUT, f"{session + 1}-1") == errors.SESSION_NOT_FOUND
        for malformed in ("", "1", "1-0", "0-1", "1--1", "a-1", "1-1-1", f"1-{1 << 63}", "1-" + "9" * 5000):
            assert await store.send(PUT, malformed) == errors.INVALID_WRITE_ID
        assert await store.send(rpc.CompactionRequest(revision=2), f"{session}-6") == errors.INVALID_WRITE_ID
        assert store.service.mvcc.revision == 2


@scenario
async def test_reads_ignore_an_id():
    async with served() as store:
        for read in (rpc.RangeRequest(key=b"a"), rpc.RangeRequest(key=b"a", revision=9)):
            for request in (read, rpc.TxnRequest(success=[{"request_range": read}])):
                assert await store.send(request, "1-1") == await store.send(request)


@scenario
async def test_session_is_private_to_its_user_and_ends_with_that_user():
    async with served() as store:
        anonymous = await store.open()
        await enable_auth(store.service)
        assert await store.open() == await store.open(write_ids.IDENTIFY_PATH) == errors.USER_EMPTY
        assert await store.send(PUT, f"{anonymous}-1") == errors.USER_EMPTY
        await store.log_in("alice")
        session = await store.open()
        first = await store.send(PUT, f"{session}-1")
        await store.log_in("root")
        for write_id in (f"{session}-1", f"{session}-2", f"{anonymous}-1"):
            assert await store.send(PUT, write_id) == errors.SESSION_NOT_FOUND
        await store.log_in("alice")
        assert await store.send(PUT, f"{session}-1") == first
        assert await store.send(rpc.PutRequest(key=b"other"), f"{session}-2") == errors.PERMISSION_DENIED
        auth = AuthService(store.service)
        await auth.change("UserDelete", rpc.AuthUserDeleteRequest(name="alice"), "root")
        await auth.change("UserAdd", rpc.AuthUserAddRequest(name="alice", password="secret"), "root")
        await store.log_in("alice")
        assert await store.send(PUT, f"{session}-3") == errors.SESSION_NOT_FOUND


@scenario
async def test_further_session_ends_the_one_that_was_used_longest_ago():
    async with served(sessions_max=2) as store:
        busy, idle = await store.open(), await store.open()
        await store.send(PUT, f"{idle}-1")
        first = await store.send(PUT, f"{busy}-1")
        store.machine.restore(list(store.machine.snapshot()))
        await store.open()
        assert await store.send(PUT, f"{idle}-1") == errors.SESSION_NOT_FOUND
        assert await store.send(PUT, f"{busy}-1") == first


@scenario
async def test_newcomers_are_refused_at_the_limit_until_a_session_is_idle():
    async with served(sessions_max=3, active_sessions_max=3) as store:
        busy, idle = await store.open(), await store.open()
        first = await store.send(PUT, f"{busy}-1")
        outcomes = await asyncio.gather(*(store.open() for _ in range(5)))
        assert outcomes.count(errors.TOO_MANY_REQUESTS) == 4

        store.machine.sessions.tick(0)
        assert await store.open() == errors.TOO_MANY_REQUESTS
        assert await store.send(PUT, f"{busy}-1") == first

        second = await store.send(PUT, f"{busy}-2")
        store.machine.sessions.tick(1)
        assert [type(await store.open()) for _ in range(2)] == [int, int]
        assert await store.send(PUT, f"{idle}-1") == errors.SESSION_NOT_FOUND
        assert await store.send(PUT, f"{busy}-2") == second


@scenario
async def test_large_responses_displace_only_the_oldest_large_ones_whose_writes_stay_applied():
    async with served(large_responses_bytes_max=8500) as store:
        large = rpc.PutRequest(key=b"large", value=bytes(1000), prev_kv=True)
        huge = rpc.PutRequest(key=b"huge", value=bytes(5000), prev_kv=True)
        await store.send(large)
        await store.send(huge)
        writes = [(request, f"{await store.open()}-1") for request in (PUT, *[large] * 10, huge)]
        firsts = [await store.send(*write) for write in writes]
        assert all(isinstance(first, bytes) for first in firsts)
        revision, forgotten = store.service.mvcc.revision, errors.RESPONSE_FORGOTTEN
        repeats = [await store.send(*write) for write in writes]
        assert repeats == [firsts[0], forgotten, forgotten, *firsts[3:-1], forgotten]
        assert store.service.mvcc.revision == revision


def test_sessions_at_a_quarter_of_their_limits_take_less_than_a_quarter_of_64_mib():
    limits, table = ServiceConfig(1, 1), sessions.SessionTable()
    config = ServiceConfig(
        1, 1, sessions_max=limits.sessions_max // 4, large_responses_bytes_max=limits.large_responses_bytes_max // 4
    )
    tracemalloc.start()
    try:
        for session_id in range(1 << 60, (1 << 60) + config.sessions_max + 3000):
            table.open(
                commands.SessionOpening(session_id, 1, config.sessions_max, config.large_responses_bytes_max), ""
            )
            response = bytes(sessions.SMALL_RESPONSE_BYTES if session_id % 20 else 20_000)
            table.record(commands.WriteId(session_id, session_id + 1, 1 << 31), session_id + 2, response, None)
        size_bytes, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert len(table) == config.sessions_max
    assert config.large_responses_bytes_max < size_bytes < 16 << 20


@scenario
async def test_restored_store_has_another_incarnation_and_refuses_the_old_sessions():
    async with served() as store:
        incarnations = {await store.open(write_ids.IDENTIFY_PATH)}
        session = await store.open()
        assert await store.open(write_ids.IDENTIFY_PATH) in incarnations
        saved = b"".join(backup.encode_backup(store.machine))
        assert not backup.read(io.BytesIO(saved)).sessions.head.incarnation
        stopped = StoreStateMachine()
        stopped.restore(store.machine.snapshot())
        await store.send(PUT, f"{session}-1")
        for restored in (backup.read(io.BytesIO(saved)), backup.read(io.BytesIO(saved)), stopped):
            backup.clear_old_cluster_identity(restored)
            store.machine.restore(restored.snapshot())
            incarnations.add(await store.open(write_ids.IDENTIFY_PATH))
            assert await store.send(PUT, f"{session}-1") == errors.SESSION_NOT_FOUND
        assert len(incarnations) == 4


@scenario
async def test_session_ends_after_ten_idle_minutes_and_then_the_store_writes_no_more():
    async with World() as world:
        idle, busy = await open_session(world), await open_session(world)
        await world.pass_s(0)
        for minute in range(1, 12):
            assert len(world.machine.sessions) == 2
            await put_once(world, f"{busy}-{minute}")
            await world.pass_s(60)
        with pytest.raises(EtcdError, match="has expired"):
            await put_once(world, f"{idle}-1")
        await put_once(world, f"{busy}-12")
        for _ in range(11):
            await world.pass_s(60)
        index = world.consensus.applied_index
        await world.pass_s(600)
        assert (len(world.machine.sessions), world.consensus.applied_index) == (0, index)


@scenario
async def test_member_that_last_ran_an_old_release_is_listed_and_delays_no_session():
    async with World() as world:
        world.add_member("old", state_format=0)
        assert world.service.members_of_older_releases() == ["old"]
        await put_once(world, f"{await open_session(world)}-1")
        world.add_member("old", state_format=snapshot.FORMAT)
        assert not world.service.members_of_older_releases()
