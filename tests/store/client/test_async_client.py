"""The options of reads and writes, and leases by their ids."""

import pytest

from minik8s.store.client import Delete, LeaseExpired, Put, StoreUnavailable
from tests.factories import scenario
from tests.store.client.relay import relayed


@pytest.mark.parametrize("descending", [False, True])
@pytest.mark.parametrize("prefix", ["k/", ""])
@scenario
async def test_pages_give_each_key_of_one_revision_once(prefix, descending):
    keys = [b"k/", b"k/1", b"k/1\0", b"k/2", b"k/\xff"]
    async with relayed() as (_, _, client):
        await client.txn(success=[Put(key, "") for key in (keys if not prefix else [b"a", *keys, b"k0"])])
        page, found = await client.range(prefix=prefix, limit=2, descending=descending), []
        await client.delete(prefix="")
        while page:
            found += [kv.key for kv in page]
            page = await client.range(
                prefix=prefix, limit=2, descending=descending, after=found[-1], revision=page.revision
            )
        assert found == sorted(keys, reverse=descending)


@scenario
async def test_range_sorts_and_counts():
    async with relayed() as (_, _, client):
        for key in "bca":
            await client.put(key, "")
        assert [kv.key for kv in await client.range(prefix="", sort_by="create_revision", limit=2)] == [b"b", b"c"]
        assert (await client.range(prefix="", sort_by="mod_revision", descending=True)).kvs[0].key == b"a"
        counted = await client.range(prefix="", count_only=True)
        assert (counted.count, counted.kvs) == (3, [])
        with pytest.raises(ValueError, match="sort_by is one of key, value"):
            await client.range(prefix="", sort_by="age")
        with pytest.raises(ValueError, match="sorted by key"):
            await client.range(prefix="", sort_by="value", after="a")


@scenario
async def test_transaction_returns_previous_values():
    async with relayed() as (_, _, client):
        await client.txn(success=[Put(key, key) for key in "abc"])
        operations = [Put("a", "", prev_kv=True), Put("new", "", prev_kv=True), Delete("b", prev_kv=True), Delete("c")]
        assert [kv.value for kv in (await client.txn(success=operations)).prev_kvs] == [b"a", b"b"]


@scenario
async def test_update_keeps_the_lease_and_writes_nothing_for_none():
    async with relayed() as (_, _, client):
        assert await client.update("key", lambda kv: None) is None
        await client.put("key", "a", ttl_s=60)
        before = await client.update("key", lambda kv: None)
        after = await client.update("key", lambda kv: kv.value + b"b")
        assert (before.version, after.value, after.lease) == (1, b"ab", before.lease)
        assert after == await client.get("key")


@scenario
async def test_key_with_a_ttl_and_a_lease_by_its_id_outlast_the_client():
    async with relayed() as (service, _, client):
        await client.put("session", "", ttl_s=600)
        assert 0 < await client.time_to_live((await client.get("session")).lease) <= 600
        kept, revoked = await client.grant_lease(60), await client.grant_lease(60)
        assert await client.renew_lease(kept) == 60
        for _ in range(2):
            await client.revoke_lease(revoked)
        assert await client.time_to_live(revoked) is None
        with pytest.raises(LeaseExpired):
            await client.renew_lease(revoked)
        with pytest.raises(ValueError, match="either a lease or ttl_s"):
            await client.put("key", "", lease=kept, ttl_s=5)
        await client.close()
        assert service.mvcc.get(b"session") and service.machine.space.leases.find(kept)


@scenario
async def test_one_call_has_a_timeout_of_its_own():
    async with relayed(timeout_s=3600) as (_, [relay], client):
        await client.get("key")
        relay.freeze()
        with pytest.raises(StoreUnavailable):
            await client.get("key", timeout_s=0.05)
        with pytest.raises(ValueError, match="must be positive"):
            await client.get("key", timeout_s=0)
