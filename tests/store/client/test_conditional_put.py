"""In a store without write ids, a put whose response is lost returns its revision, and is applied once."""

import asyncio

import pytest

from minik8s.store.client import AsyncStoreClient, OutcomeUnknown
from tests.helpers.factories import scenario
from tests.store.client.relay import intercept_writes, relayed, remove_sessions
from tests.store.serving import serving
from tests.store.users import enable_auth


@pytest.mark.parametrize("exists", [False, True], ids=["new key", "existing key"])
@pytest.mark.parametrize("meanwhile", [("get",), ("delete",), ("put", "theirs")], ids=lambda call: call[0])
@scenario
async def test_put_whose_response_is_lost_returns_and_is_applied_once(exists, meanwhile, caplog):
    method, *arguments = meanwhile
    caplog.set_level("INFO")
    async with relayed(has_sessions=False) as (service, [relay], client), AsyncStoreClient(relay.target) as other:
        before = await client.put("key" if exists else "other", "mine")
        relay.lose_response(b"mine", lambda: getattr(other, method)("key", *arguments))
        assert await client.put("key", "mine") == before + 1
        assert relay.has_struck
        assert service.mvcc.revision == before + (1 if method == "get" else 2)
        assert "writes have no ids" in caplog.text


@pytest.mark.parametrize("exists", [False, True], ids=["new key", "existing key"])
@scenario
async def test_delayed_request_does_not_apply_a_put_again_after_a_deletion(exists):
    async with relayed(has_sessions=False, attempt_timeout_s=0.4) as (_, [relay], client):
        await client.put("key" if exists else "other", "")
        deliver = relay.hold_request(b"mine")
        [result] = await asyncio.gather(client.put("key", "mine"), return_exceptions=True)
        assert isinstance(result, int if exists else OutcomeUnknown)
        applied = await client.delete("key")
        await deliver()
        assert applied + await client.delete("key") == 1


@scenario
async def test_puts_succeed_under_contention_and_without_the_permission_to_read():
    async with relayed(has_sessions=False, user="alice", password="secret") as (service, _, client):
        assert sorted(await asyncio.gather(*(client.put("key", "") for _ in range(10)))) == list(range(2, 12))
        await enable_auth(service)
        assert await client.put("inbox", "") == 12


@pytest.mark.parametrize("later_value", ["theirs", "mine"])
@scenario
async def test_history_of_a_restored_store_does_not_decide_the_outcome_of_a_put(later_value):
    async def switch():
        relay.target = address

    async def write_after_retry(_, propose):
        result = await propose()
        for _ in range(before):
            await other.put("key", later_value)
        return result

    async with (
        relayed(has_sessions=False) as (_, [relay], client),
        serving() as (restored, address),
        AsyncStoreClient(address) as other,
    ):
        remove_sessions(restored)
        before = await client.put("key", "")
        intercept_writes(restored, write_after_retry)
        relay.lose_response(b"mine", switch)
        with pytest.raises(OutcomeUnknown, match="restored"):
            await client.put("key", "mine")
        assert restored.mvcc.revision == before + 1
