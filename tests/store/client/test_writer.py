"""A write is applied at most once, and the client tells its outcome only where it can know it."""

import pytest

from minik8s.store.client import Compare, Delete, LockLost, OutcomeUnknown, Put, StoreUnavailable
from minik8s.store.client.transport import CallFailure
from tests.factories import scenario
from tests.store.client.faulty import FaultyClient
from tests.store.serving import serving
from tests.store.users import enable_auth


@scenario
async def test_put_whose_response_is_lost_returns_its_revision_and_is_not_repeated():
    async with serving() as (_, server), FaultyClient(server) as client, FaultyClient(server) as other:

        async def write_other_keys():
            for _ in range(130):  # more revisions than one transaction can read
                await other.put("other", "")

        await client.put("key", "old")
        await write_other_keys()
        client.lose_response(b"mine", write_other_keys)
        revision = await client.put("key", "mine")
        kv = await client.get("key")
        assert (kv.mod_revision, kv.version) == (revision, 2)


@scenario
async def test_copy_that_waited_in_a_frozen_member_has_no_effect():
    async with serving() as (_, server), FaultyClient(server) as client:
        for _ in range(2):  # without the fence key, and with it
            held = client.hold_request(b"mine")
            await client.put("key", "mine")
            assert await client.delete("key") == 1
            await held[0]()
            assert await client.get("key") is None


@scenario
async def test_writes_of_another_client_continue_behind_a_new_fence():
    async with serving() as (_, server), FaultyClient(server) as client, FaultyClient(server) as other:
        await other.put("other", "1")
        client.lose_response(b"mine")
        await client.put("key", "mine")
        await other.put("other", "2")
        assert (await other.get("other")).version == 2


@scenario
async def test_put_that_was_consumed_at_once_is_not_repeated():
    async with serving() as (_, server), FaultyClient(server) as client, FaultyClient(server) as other:
        client.lose_response(b"mine", lambda: other.delete("job"))
        with pytest.raises(OutcomeUnknown, match="revision 2 has such a change"):
            await client.put("job", "mine")
        assert await client.get("job") is None


@scenario
async def test_equal_change_of_another_client_is_not_taken_for_ours():
    async with serving() as (_, server), FaultyClient(server) as client, FaultyClient(server) as other:
        claim = [Compare.version("claim", "==", 0)], [Put("claim", "taken")]
        client.hold_request(b"taken", lambda: other.txn(*claim))
        with pytest.raises(OutcomeUnknown):
            await client.txn(*claim)
        client.hold_request(b"claim", lambda: other.delete("claim"))
        with pytest.raises(OutcomeUnknown):
            await client.delete("claim")


@scenario
async def test_transaction_that_left_no_trace_is_sent_again():
    async with serving() as (_, server), FaultyClient(server) as client, FaultyClient(server) as other:
        client.hold_request(b"mine", lambda: other.put("claim", "theirs"))
        assert not (await client.txn([Compare.version("claim", "==", 0)], [Put("claim", "mine")])).succeeded
        client.hold_request(b"claim")
        assert await client.delete("claim") == 1


@scenario
async def test_trace_of_the_failure_branch_prevents_a_repetition():
    async with serving() as (_, server), FaultyClient(server) as client:
        client.lose_response(b"mine")
        with pytest.raises(OutcomeUnknown):
            await client.txn([Compare.version("missing", ">", 0)], [Put("a", "mine")], [Put("b", "mine")])
        assert (await client.get("b")).version == 1


@scenario
async def test_under_a_lock_the_outcome_of_deletions_is_known_too():
    async with serving() as (_, server), FaultyClient(server) as client, client.lock("lock") as lock:
        await client.txn(success=[Put("jobs/1", ""), Put("jobs/2", ""), Put("last", "")])
        client.lose_response(b"jobs/")
        result = await client.txn(success=[Delete(prefix="jobs/"), Put("done", "2")], lock=lock)
        assert (result.deleted, result.revision) == (2, (await client.get("done")).mod_revision)
        client.lose_response(b"last")
        assert await client.delete("last", lock=lock) == 1


@scenario
async def test_write_is_not_sent_again_after_its_lock_is_lost():
    async with serving() as (_, server), FaultyClient(server) as client, FaultyClient(server) as other:
        lock = await client.lock("lock")
        client.hold_request(b"mine", lambda: other.delete(lock.key))
        with pytest.raises(LockLost):
            await client.put("key", "mine", lock=lock)
        assert await client.get("key") is None


@scenario
async def test_outcome_is_unknown_if_the_history_is_compacted():
    async with serving() as (_, server), FaultyClient(server) as client, FaultyClient(server) as other:

        async def compact():
            await other.compact(await other.put("other", ""))

        client.lose_response(b"mine", compact)
        with pytest.raises(OutcomeUnknown, match="compacted"):
            await client.put("key", "mine")


@pytest.mark.parametrize("options", [{"user": "alice"}, {"user": "root", "fence_key": None}])
@scenario
async def test_without_a_fence_a_refused_write_is_repeated_and_an_unanswered_one_is_not(options):
    async def refuse(send):
        raise CallFailure("UNAVAILABLE", "etcdserver: no leader")

    async with serving() as (service, server), FaultyClient(server, password="secret", **options) as client:
        await enable_auth(service)
        client.transport.faults.append((b"mine", refuse))
        await client.put("team/key", "mine")
        client.lose_response(b"mine")
        with pytest.raises(OutcomeUnknown, match="no fence key"):
            await client.put("team/key", "mine")
        assert (await client.get("team/key")).version == 2


@scenario
async def test_write_that_reached_no_member_is_not_unknown():
    async with serving() as (_, server), FaultyClient(server, timeout_s=0.05) as client:
        client.transport.frozen = {"a:1", "b:1", "c:1"}
        with pytest.raises(StoreUnavailable, match="a:1: Deadline Exceeded"):
            await client.put("key", "mine")


@scenario
async def test_equal_put_that_the_client_has_already_read_is_not_taken_for_ours():
    async with serving() as (_, server), FaultyClient(server) as client, FaultyClient(server) as other:
        await client.put("other", "")
        await other.put("signal", "reload")
        before = await client.get("signal")
        client.hold_request(b"reload")
        assert await client.put("signal", "reload") > before.mod_revision
        assert (await client.get("signal")).version == 2


@scenario
async def test_lease_or_lock_of_a_wrong_type_is_refused_and_nothing_is_written():
    async with serving() as (_, server), FaultyClient(server) as client:
        with pytest.raises(TypeError, match=r"from client\.lease\(\), or its id as int, not str"):
            await client.put("key", "", lease="7")
        with pytest.raises(TypeError, match=r"from client\.lock\(\) or client\.campaign\(\), not str"):
            await client.put("key", "", lock="locks/job")
        with pytest.raises(TypeError, match="not bool"):
            await client.delete("key", lock=True)
        assert await client.get("key") is None
