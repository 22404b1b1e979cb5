"""An election has one leader, and observers see who it is."""

import asyncio

import pytest

from minik8s.store.errors import EtcdError
from minik8s.store.services.concurrency import ElectionService
from minik8s.wire.etcd import election_pb2
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.helpers.factories import scenario
from tests.store.sessions import leased, service


async def next_value(responses) -> bytes:
    return election_pb2.LeaderResponse.FromString(bytes(await anext(responses))).kv.value


def test_an_election_has_one_leader_that_observers_see():
    async def main() -> None:
        store = service()
        election = ElectionService(store)
        name = election_pb2.LeaderRequest(name=b"e")
        async with leased(store, 1, 2):
            with pytest.raises(EtcdError, match="election: no leader"):
                await election.leader(name)
            seen = election.observe(name)
            first = (await election.campaign(election_pb2.CampaignRequest(name=b"e", lease=1, value=b"one"))).leader
            assert (first.name, first.key, first.lease) == (b"e", b"e/1", 1)
            assert await next_value(seen) == b"one"
            candidacy = election_pb2.CampaignRequest(name=b"e", lease=2, value=b"two")
            second = asyncio.ensure_future(election.campaign(candidacy))
            await election.proclaim(election_pb2.ProclaimRequest(leader=first, value=b"still one"))
            assert await next_value(seen) == b"still one"
            await election.resign(election_pb2.ResignRequest(leader=first))
            assert (await second).leader.key == b"e/2"
            assert await next_value(seen) == b"two"
            assert (await election.leader(name)).kv.value == b"two"
            with pytest.raises(EtcdError, match="election: not leader"):
                await election.proclaim(election_pb2.ProclaimRequest(leader=first, value=b"x"))
            with pytest.raises(EtcdError, match='"leader" field must be provided'):
                await election.resign(election_pb2.ResignRequest())
            await seen.aclose()
            assert not store.streams

    asyncio.run(main())


@scenario
async def test_slow_observer_gets_every_value_of_every_leader_and_none_of_a_candidate():
    store = service()
    election = ElectionService(store)

    async def put(key: bytes, value: bytes) -> None:
        await store.put(rpc.PutRequest(key=key, value=value).SerializeToString())

    await put(b"e/a", b"a1")
    seen = election.observe(election_pb2.LeaderRequest(name=b"e"))
    assert await next_value(seen) == b"a1"
    for key, value in ((b"e/b", b"b1"), (b"e/a", b"a2"), (b"e/b", b"b2"), (b"e/a", b"a3"), (b"e/c", b"c1")):
        await put(key, value)
    for key in (b"e/a", b"e/b"):
        await store.delete_range(rpc.DeleteRangeRequest(key=key).SerializeToString())
    for value in (b"a2", b"a3", b"b2", b"c1"):
        assert await next_value(seen) == value

    for value in (b"c2", b"c3"):
        await put(b"e/c", value)
    await store.compact(rpc.CompactionRequest(revision=store.mvcc.revision))
    assert await next_value(seen) == b"c3"
    await seen.aclose()
