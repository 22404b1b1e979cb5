"""The members of a store of an earlier release are replaced one by one, while clients write at each of them."""

import asyncio
import itertools
import os
import signal
import sys
from contextlib import suppress
from pathlib import Path

import grpc
import pytest

from minik8s.store import errors, write_ids
from minik8s.store.backups.restore_member_data import LEAP
from minik8s.store.client import AsyncStoreClient
from minik8s.store.services.membership import ClusterMembershipService
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.helpers.factories import scenario
from tests.helpers.waiting import until
from tests.released.releases import RELEASE_OF_VERSION
from tests.store.replicas import Replicas
from tests.store.whole_members import WholeMembers

pytestmark = pytest.mark.long

WITHOUT_RECORD = "0.3.0"
WITHOUT_SESSIONS = "0.4.0"
WITH_SESSIONS = "0.5.0"
WITHOUT_ROSTER = "0.7.0"
WITHOUT_PREDECESSORS = "0.9.0"


@pytest.fixture
def old_source(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("old")
    RELEASE_OF_VERSION[request.param].unpack(folder, "src")
    return folder / "src"


@pytest.mark.parametrize("old_source", [WITHOUT_RECORD], indirect=True)
@scenario
async def test_rolling_upgrade_loses_no_write_and_records_the_members(old_source: Path, tmp_path: Path) -> None:
    store, acknowledged = Replicas(tmp_path), []
    store.environment["PYTHONPATH"] = str(old_source)

    async def write(name: str) -> None:
        for number in itertools.count():
            with suppress(grpc.aio.AioRpcError):
                key = f"{name}/{number}".encode()
                await store.call(name, "KV/Put", rpc.PutRequest(key=key), rpc.PutResponse)
                acknowledged.append(key)
            await asyncio.sleep(0.02)

    async def wait_for_writes() -> None:
        count = len(acknowledged)
        await until(lambda: len({key.split(b"/")[0] for key in acknowledged[count:]}) == len(store.names))

    async def restart(name: str, how: signal.Signals, without: tuple[str, ...] = ()) -> None:
        await store.restart(name, how, without)
        await wait_for_writes()

    async with store:
        writers = [asyncio.create_task(write(name)) for name in store.names]
        await wait_for_writes()
        assert not any(tmp_path.glob("s?/wal/CLUSTER"))
        store.environment.clear()
        for name, how in zip(store.names, (signal.SIGTERM, signal.SIGKILL, signal.SIGTERM), strict=True):
            await restart(name, how)
        await restart("s1", signal.SIGKILL, without=("initial-cluster",))
        store.environment["PYTHONPATH"] = str(old_source)  # An upgrade that fails goes back.
        await restart("s2", signal.SIGTERM)
        for writer in writers:
            writer.cancel()
        for name in store.names:
            response = await store.call(name, "KV/Range", rpc.RangeRequest(key=b"s", range_end=b"t"), rpc.RangeResponse)
            assert {kv.key for kv in response.kvs} >= set(acknowledged)
            assert not (await store.status(name)).errors


class RepeatingWriter:
    """Puts each key once. As soon as it gets a session, it sends each put to all members until two have answered."""

    def __init__(self, store: Replicas, name: str) -> None:
        self._store, self._name = store, name
        self.session = 0
        self.revisions: dict[bytes, int] = {}

    async def run(self) -> None:
        for number in itertools.count(1):
            put = rpc.PutRequest(key=f"{self._name}/{number}".encode())
            if self.session:
                await self._repeat(put, f"{self.session}-{number}")
            else:
                with suppress(grpc.aio.AioRpcError):
                    self.revisions[put.key] = await send(self._store, self._name, put)
                    response = await self._store.channel(self._name).unary_unary(write_ids.OPEN_PATH)(b"")
                    self.session = rpc.LeaseGrantResponse.FromString(response).ID
            await asyncio.sleep(0.02)

    async def _repeat(self, put: rpc.PutRequest, write_id: str) -> None:
        revisions, names = [], itertools.cycle(self._store.names)
        while len(revisions) < 2:
            try:
                revisions.append(await send(self._store, next(names), put, write_id))
            except grpc.aio.AioRpcError as error:
                if error.code() not in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.CANCELLED):
                    raise
        assert revisions[0] == revisions[1]
        self.revisions[put.key] = revisions[0]


async def send(store: Replicas, name: str, put: rpc.PutRequest, write_id: str = "") -> int:
    call = store.channel(name).unary_unary("/etcdserverpb.KV/Put")
    response = await call(put.SerializeToString(), metadata=[(write_ids.METADATA_KEY, write_id)] * bool(write_id))
    return rpc.PutResponse.FromString(response).header.revision


@pytest.mark.parametrize("old_source", [WITHOUT_SESSIONS], indirect=True)
@scenario
async def test_rolling_upgrade_under_writes_with_ids_loses_and_doubles_none(old_source: Path, tmp_path: Path) -> None:
    store = Replicas(tmp_path)
    store.environment["PYTHONPATH"] = str(old_source)
    writers = [RepeatingWriter(store, name) for name in store.names]

    async def restart(name: str) -> None:
        await store.restart(name)
        counts = {writer: len(writer.revisions) for writer in writers}
        await until(lambda: all(len(writer.revisions) > count + 2 for writer, count in counts.items()))

    async with store, asyncio.TaskGroup() as group:
        tasks = [group.create_task(writer.run()) for writer in writers]
        await until(lambda: all(writer.revisions for writer in writers))
        store.environment.clear()
        await restart("s0")
        with pytest.raises(grpc.aio.AioRpcError, match=errors.SESSION_NOT_FOUND.text):
            await send(store, "s0", rpc.PutRequest(key=b"stray"), "1-1")
        for name in ("s1", "s2"):
            await restart(name)
            assert not any(writer.session for writer in writers)
        await restart("s0")  # It forgets when it saw the old release, and so does not wait for a rollback.
        await until(lambda: all(writer.session for writer in writers))
        await restart(await store.leader())
        for task in tasks:
            task.cancel()
        acknowledged = {pair for writer in writers for pair in writer.revisions.items()}
        for name in store.names:
            response = await store.call(name, "KV/Range", rpc.RangeRequest(key=b"s", range_end=b"t"), rpc.RangeResponse)
            assert {(kv.key, kv.mod_revision) for kv in response.kvs} >= acknowledged
            assert {kv.version for kv in response.kvs} == {1}


@pytest.mark.parametrize("old_source", [WITH_SESSIONS, WITHOUT_PREDECESSORS], indirect=True)
@scenario
async def test_python_client_knows_each_outcome_during_a_rolling_upgrade(old_source: Path, tmp_path: Path) -> None:
    store = Replicas(tmp_path)
    store.environment["PYTHONPATH"] = str(old_source)
    revisions: dict[bytes, int] = {}
    is_upgraded = False

    async def write(client: AsyncStoreClient, writer: int) -> None:
        while not is_upgraded:
            key = f"key/{writer}/{len(revisions)}".encode()
            revisions[key] = await client.put(key, "")

    async def wait_for_writes() -> None:
        count = len(revisions)
        await until(lambda: len(revisions) > count + 20)

    identity = store.client_identity
    files = {"cacert": identity.ca_file, "cert": identity.cert_file, "key": identity.key_file}
    async with store, AsyncStoreClient(list(store.address.values()), **files, timeout_s=90) as client:
        watch = await client.watch(prefix="key/")
        async with asyncio.TaskGroup() as group:
            for writer in range(3):
                group.create_task(write(client, writer))
            store.environment.clear()
            for name in store.names:
                await wait_for_writes()
                await store.end(name, signal.SIGKILL)
                await store.start(name)
            await wait_for_writes()
            is_upgraded = True
        stored = await client.range(prefix="key/")
        assert {kv.key: kv.mod_revision for kv in stored} == revisions
        assert {kv.version for kv in stored} == {1}
        assert [(await anext(watch)).kv.mod_revision for _ in revisions] == sorted(revisions.values())


@pytest.mark.parametrize("old_source", [WITHOUT_ROSTER], indirect=True)
@scenario
async def test_member_of_an_earlier_release_admits_only_members_with_a_name(old_source: Path, tmp_path: Path) -> None:
    members = WholeMembers(tmp_path)
    flags = [f"--listen-peer-urls={members.peer_urls['a']}", f"--listen-client-urls=http://{members.addresses['a']}"]
    command = [str(Path(sys.executable).with_name("minik8s")), "store", "--name=a", *flags]
    old = await asyncio.create_subprocess_exec(*command, cwd=tmp_path, env=os.environ | {"PYTHONPATH": str(old_source)})
    try:
        async with members, grpc.aio.insecure_channel(members.addresses["a"]) as channel:
            named = rpc.MemberAddRequest(peerURLs=[members.peer_urls["b"].replace("//", "//b@")])
            await channel.unary_unary("/etcdserverpb.Cluster/MemberAdd")(named.SerializeToString(), wait_for_ready=True)
            service = members.start("b", "ab", joins=True).service
            await members.ready("b")
            nameless = rpc.MemberAddRequest(peerURLs=[members.peer_urls["c"]])
            with pytest.raises(errors.EtcdError, match="all members need the current release: upgrade a"):
                await ClusterMembershipService(service).add(nameless)
    finally:
        old.kill()
        await old.wait()


@pytest.mark.parametrize("old_source", [WITHOUT_PREDECESSORS], indirect=True)
@scenario
async def test_forced_store_opens_whole_in_the_next_and_the_previous_release(old_source: Path, tmp_path: Path) -> None:
    store = Replicas(tmp_path, count=1)
    old_release = {"PYTHONPATH": str(old_source)}
    store.environment = old_release
    revisions = {}
    async with store:
        for environment, is_forced in ((old_release, True), ({}, False), ({}, True), (old_release, False)):
            key = f"key-{len(revisions)}".encode()
            await until(lambda: store.status("s0"))
            revisions[key] = await send(store, "s0", rpc.PutRequest(key=key))
            store.environment = environment
            store.flags = {"force-new-cluster": is_forced}
            await store.restart("s0")
            response = await store.call("s0", "KV/Range", rpc.RangeRequest(key=b"k", range_end=b"l"), rpc.RangeResponse)
            assert {kv.key: kv.mod_revision for kv in response.kvs} == revisions
    assert response.header.revision > 2 * LEAP
