"""A running client follows a store that has replaced its own, and takes nothing of the old one along."""

import io
from contextlib import asynccontextmanager

import pytest

from minik8s.store.backups import backup
from minik8s.store.client import Compacted, LockLost, OutcomeUnknown, Put, StoreClient
from minik8s.store.client.known_store import EndpointReport, KnownStore
from minik8s.store.embedded import EmbeddedMember
from minik8s.store.services.sessions import SessionService
from minik8s.store.state import commands
from minik8s.wire.etcd import rpc_pb2
from tests.helpers.factories import scenario
from tests.helpers.ports import free_port
from tests.helpers.waiting import until
from tests.store.client.relay import relayed, remove_sessions
from tests.store.serving import serving
from tests.store.users import enable_auth

SAME_ID = 0xC1
OTHER_ID = 0xB2


@asynccontextmanager
async def restored_from(service, cluster_id):
    machine = backup.read(io.BytesIO(b"".join(backup.encode_backup(service.machine))))
    machine.cluster_id = cluster_id
    async with serving() as (restored, address):
        restored.rng.seed(2)
        restored.machine.restore(machine.snapshot())
        yield restored, address


@pytest.mark.parametrize("login", [{}, {"user": "alice", "password": "secret"}], ids=["no users", "a user"])
@pytest.mark.parametrize("cluster_id", [SAME_ID, OTHER_ID], ids=["same id", "other id"])
@scenario
async def test_restore_ends_watches_leases_locks_and_open_writes_and_the_client_goes_on(cluster_id, login):
    async def switch():
        relay.target = address

    async with relayed(timeout_s=10, **login) as (service, [relay], client):
        if login:
            await enable_auth(service)
        watch = await client.watch("team/quiet")
        lease = await client.lease(3600)
        lock = await client.lock("team/lock", ttl_s=3600)
        async with restored_from(service, cluster_id) as (_, address):
            relay.lose_response(b"in flight", switch)
            with pytest.raises(OutcomeUnknown):
                await client.put("team/key", "in flight")
            assert not lease.is_alive and not lock.is_held
            with pytest.raises(LockLost):
                await client.put("team/key", "locked", lock=lock)
            with pytest.raises(Compacted, match="restored"):
                await anext(watch)
            relay.lose_response(b"after")
            await client.put("team/key", "after")
            assert (await client.get("team/key")).version == 1
            await client.close()


@scenario
async def test_write_is_not_retried_at_a_server_that_ignores_its_id(monkeypatch):
    async with relayed() as (service, [relay], client):
        await client.put("other", "")
        monkeypatch.setattr(SessionService, "write_once", lambda self, kind, handler, *call: handler(*call))
        async with restored_from(service, SAME_ID) as (older, relay.target):
            remove_sessions(older)
            relay.reset()
            await client.get("other")
            relay.lose_response(b"mine")
            with pytest.raises(OutcomeUnknown):
                await client.txn(success=[Put("key", "mine")])
            assert (await client.get("key")).version == 1


@pytest.mark.long
@scenario
async def test_client_follows_a_store_that_is_rescued_on_a_member_which_it_has_not_used():
    async with relayed(2, timeout_s=10) as (service, [lost, survivor], client):
        await client.put("key", "")
        await until(lambda: len(client._connection.store.addresses) == 2)
        async with restored_from(service, OTHER_ID) as (_, survivor.target):
            lost.target = f"127.0.0.1:{free_port()}"
            lost.reset()
            survivor.reset()
            assert await client.get("key")


@scenario
async def test_update_does_not_write_to_one_store_what_it_has_read_in_another():
    def append(kv):
        if relay.target != address:
            relay.target = address
            relay.reset()
        return kv.value + b"+"

    async with relayed(timeout_s=10) as (old, [relay], client), restored_from(old, OTHER_ID) as (new, address):
        for service, value in ((old, b"old"), (new, b"new")):
            await service.propose(commands.PUT + rpc_pb2.PutRequest(key=b"key", value=value).SerializeToString())
        assert (await client.update("key", append)).value == b"new+"


def test_one_client_serves_stores_that_are_created_at_its_endpoint_in_turn():
    endpoint = f"127.0.0.1:{free_port()}"
    with StoreClient(endpoint, timeout_s=10) as client:
        for _ in range(3):
            with EmbeddedMember(endpoint=endpoint):
                assert client.put("key", "") == 2


@pytest.mark.parametrize(
    ("reports", "follows"),
    [
        pytest.param([("a", OTHER_ID, True)], True, id="others are down"),
        pytest.param([("a", OTHER_ID, True), ("b", SAME_ID, False)], True, id="one old member is left over"),
        pytest.param([("a", OTHER_ID, True), ("b", SAME_ID, True)], False, id="old store serves"),
        pytest.param([("a", OTHER_ID, True), ("b", SAME_ID, False), ("c", 0, False)], False, id="old store elects"),
        pytest.param([("a", OTHER_ID, False)], False, id="member is still joining"),
        pytest.param([("wrong", OTHER_ID, True)], False, id="endpoint never had a member"),
    ],
)
def test_only_a_store_that_has_taken_the_place_of_the_old_one_is_followed(reports, follows):
    store = KnownStore()
    store.cluster_id = SAME_ID
    store.addresses = {"a", "b", "c"}
    store.note_survey([EndpointReport(*report) for report in reports])
    assert store.cluster_id == (OTHER_ID if follows else SAME_ID)
