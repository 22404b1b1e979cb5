"""The client judges a member by its connection, and knows which store it talks to."""

import asyncio
import logging
from contextlib import suppress

import pytest

from minik8s.store.client import AsyncStoreClient, Compare, Put, StoreUnavailable
from minik8s.store.embedded import EmbeddedMember
from minik8s.store.errors import NO_LEADER, EtcdError
from tests.helpers.factories import scenario
from tests.helpers.ports import free_port
from tests.helpers.waiting import until
from tests.store.client.relay import intercept_writes, relay_in_use, relayed
from tests.store.serving import serving


async def is_answered_soon(client: AsyncStoreClient, *, tries: int, timeout_s: float) -> bool:
    for _ in range(tries):
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                return bool(await client.get("key"))
    return False


@scenario
async def test_write_leaves_a_frozen_member_and_the_log_says_why(caplog):
    caplog.set_level(logging.INFO, "minik8s.store.client")
    async with relayed(3, attempt_timeout_s=0.4) as (_, relays, client):
        await client.put("key", "1")
        frozen = await relay_in_use(client, relays)
        frozen.freeze()
        await client.put("key", "2")
        frozen.thaw()
        assert (await client.get("key")).version == 2
        assert f"{frozen.address}: it does not answer pings" in caplog.text


@scenario
async def test_callers_who_give_up_early_leave_a_frozen_member():
    async with relayed(3, attempt_timeout_s=0.8) as (_, relays, client):
        await client.put("key", "")
        (await relay_in_use(client, relays)).freeze()
        assert await is_answered_soon(client, tries=50, timeout_s=0.15)


@scenario
async def test_new_client_does_not_wait_for_the_timeout_of_a_frozen_first_member():
    async with relayed(2, attempt_timeout_s=4, timeout_s=3.9) as (_, [first, second], client):
        first.freeze()
        assert (await client.status()).endpoint == second.address


@scenario
async def test_new_calls_get_a_new_connection_when_a_load_balancer_has_dropped_the_member():
    async with relayed(attempt_timeout_s=0.4) as (_, [balancer], client):
        await client.put("key", "")
        balancer.freeze(new_connections=False)
        assert await is_answered_soon(client, tries=15, timeout_s=0.3)


@pytest.mark.long
@scenario
async def test_open_call_and_watch_go_on_when_a_load_balancer_has_dropped_the_member():
    async with relayed() as (_, [balancer], client), client.watch("key") as watch:
        await client.put("key", "1")
        balancer.freeze(new_connections=False)
        await client.put("key", "2")
        assert [(await anext(watch)).kv.value for _ in range(2)] == [b"1", b"2"]


@pytest.mark.long
@scenario
async def test_slow_write_gets_the_whole_deadline_while_its_member_answers_pings():
    async def propose_slowly(command, propose):
        result = await propose()
        count = len(relay.requests)
        await until(lambda: len(relay.requests) > count + 3)  # pings, one a second
        return result

    async with relayed(has_sessions=False) as (service, [relay], client):
        intercept_writes(service, propose_slowly)
        assert (await client.txn([Compare.version("key", "==", 0)], [Put("key", "")])).succeeded


@pytest.mark.long
@scenario
async def test_event_that_blocks_its_connection_is_awaited_and_not_fetched_again():
    value = b"x" * 1_000_000
    async with relayed() as (_, [relay], client), AsyncStoreClient(relay.target) as other:
        watch = await client.watch("key")
        await other.put("key", "")
        await anext(watch)
        reading = asyncio.ensure_future(anext(watch))
        relay.freeze(new_connections=False)
        await other.put("key", value)
        await until(lambda: len(relay.connections) > 2, within_s=7)  # The client has asked the member twice.
        relay.thaw()
        assert (await reading).kv.value == value
        assert relay.response_bytes < 2 * len(value)


@scenario
async def test_member_without_a_leader_is_left_while_a_call_waits_there():
    async def lose_leader(command, propose):
        # Both relays lead to this service, so it has a leader again as soon as the client has given up the call.
        require_leader = service.require_leader
        service.require_leader = refuse
        try:
            await asyncio.Event().wait()
        finally:
            service.require_leader = require_leader

    def refuse():
        raise EtcdError(NO_LEADER)

    async with relayed(2, attempt_timeout_s=0.4) as (service, _, client):
        await client.put("key", "1")
        intercept_writes(service, lose_leader)
        await client.put("key", "2")
        assert (await client.get("key")).version == 2


@scenario
async def test_member_of_another_store_is_not_used():
    async with relayed(2) as (_, relays, client), serving() as (stranger, stranger_address):
        await until(lambda: stranger.machine.cluster_id)
        stranger.machine.cluster_id = 0xB2
        await client.put("key", "mine")
        used = await relay_in_use(client, relays)
        used.target = stranger_address
        used.reset()
        await client.put("key", "again")
        assert (await client.get("key")).version == 2
        assert not stranger.mvcc.key_count


@pytest.mark.long
@scenario
async def test_wrong_endpoint_is_not_used_while_the_store_is_down():
    async with relayed(2, attempt_timeout_s=0.4) as (_, [right, wrong], client), serving() as (stranger, address):
        await until(lambda: stranger.machine.cluster_id)
        stranger.machine.cluster_id = 0xB2
        wrong.freeze()
        wrong.target = address
        await client.put("key", "mine")
        wrong.thaw()
        right.target = f"127.0.0.1:{free_port()}"
        right.reset()
        with pytest.raises(StoreUnavailable, match="it belongs to the store b2, but this client has begun with c1"):
            await client.get("key", timeout_s=1)


@pytest.mark.filterwarnings("error")
def test_client_serves_one_event_loop_after_another():
    with EmbeddedMember() as member:
        client = AsyncStoreClient(member.endpoint)
        revision = asyncio.run(client.put("key", ""))
        assert asyncio.run(client.get("key")).mod_revision == revision
        asyncio.run(client.close())
