"""When the API server gives up a call to a member of the store; in virtual time."""

import asyncio
import contextlib

import pytest

from minik8s.control.apiserver.storage.store import EtcdConfig, EtcdStore, StoreError
from minik8s.kit.rpc.status import RpcError, StatusCode
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.sim.store.virtual_loop import run


class Member:
    """The state of a member of the store."""

    def __init__(self):
        self.term, self.is_frozen, self.write_s, self.writes = 1, False, 0.0, 0


class MemberChannel:
    """A channel to a Member."""

    def __init__(self, address, member):
        self.address, self._member, self.closed = address, member, asyncio.Event()

    async def call(self, path, data, *, timeout_s):
        member, is_write = self._member, path.endswith("/Txn")
        member.writes += is_write
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout_s if member.is_frozen else member.write_s * is_write):
                await self.closed.wait()
                raise RpcError(StatusCode.UNAVAILABLE, "closed")
        if member.is_frozen:
            raise RpcError(StatusCode.DEADLINE_EXCEEDED, "")
        if is_write:
            return rpc.TxnResponse(header={"raft_term": member.term}).SerializeToString()
        return rpc.StatusResponse(leader=1, raftTerm=member.term).SerializeToString()

    async def close(self):
        self.closed.set()


def store_of(members):
    class Store(EtcdStore):
        def _make_channel(self, address):
            return MemberChannel(address, members[address])

    return Store(EtcdConfig(tuple(members)))


@pytest.mark.parametrize(
    ("frozen", "elects", "is_given_up", "ends_s", "next_member"),
    [
        pytest.param("a", "c", True, 1.0, "c", id="frozen leader"),
        pytest.param("b", "a", True, 1.0, "a", id="write that was passed to a frozen leader"),
        pytest.param("a", "", True, 3.0, "b", id="frozen follower"),
        pytest.param("", "", False, 8.0, "a", id="slow write"),
    ],
)
def test_pending_store_write_is_abandoned_on_leader_change_or_frozen_member(
    frozen, elects, is_given_up, ends_s, next_member
):
    members = {name: Member() for name in "abc"}

    async def main():
        loop, store = asyncio.get_running_loop(), store_of(members)
        await store.txn(rpc.TxnRequest())
        members["a"].write_s = 8.0
        members.get(frozen, Member()).is_frozen = True
        loop.call_later(1.0, setattr, members.get(elects, Member()), "term", 2)
        with pytest.raises(StoreError) if is_given_up else contextlib.nullcontext():
            await store.txn(rpc.TxnRequest())
        assert ends_s <= loop.time() <= ends_s + 0.15
        members["a"].write_s, members[next_member].writes = 0.0, 0
        await store.txn(rpc.TxnRequest())
        assert members[next_member].writes == 1
        await store.close()

    run(main())


def test_leader_election_closes_the_connections_to_unused_store_members():
    members = {name: Member() for name in "ab"}

    async def main():
        store = store_of(members)
        await store.txn(rpc.TxnRequest())
        assert [channel.closed.is_set() for channel in store._channels] == [False, False]
        members["a"].term = 2
        await store.txn(rpc.TxnRequest())
        assert [channel.closed.is_set() for channel in store._channels] == [False, True]
        await store.close()

    run(main())
