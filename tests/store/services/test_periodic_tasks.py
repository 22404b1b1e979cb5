"""Leases end when they run out, not before, whoever leads."""

import asyncio

import msgspec
import pytest

from minik8s.store.state import commands, snapshot
from minik8s.wire.etcd import rpc_pb2
from tests.factories import scenario
from tests.store.leases import World
from tests.waiting import until


def test_lease_expires_after_its_ttl_and_deletes_its_keys_in_one_revision():
    async def main() -> None:
        async with World() as world:
            await world.grant(7, 10)
            for key in (b"b", b"a"):
                await world.put(key, 7)
            await world.put(b"c", 0)
            revision = world.service.mvcc.revision
            await world.pass_s(9.9)
            assert world.keys() == [b"a", b"b", b"c"]
            assert await world.remaining_s(7) == 0
            await world.pass_s(0.1)
            assert world.keys() == [b"c"]
            assert world.service.mvcc.revision == revision + 1
            assert [record.key for record in world.service.mvcc.changes_at(revision + 1)] == [b"a", b"b"]
            assert await world.remaining_s(7) == -1
            assert await world.renew(7) == 0

    asyncio.run(main())


def test_keep_alive_resets_the_lease_ttl():
    async def main() -> None:
        async with World() as world:
            await world.grant(7, 10)
            for _ in range(5):
                await world.pass_s(6)
                assert await world.renew(7) == 10
            assert await world.remaining_s(7) == 10
            await world.pass_s(10)
            assert await world.remaining_s(7) == -1

    asyncio.run(main())


def test_leader_change_resets_short_leases_to_their_full_ttl():
    async def main() -> None:
        async with World() as world:
            await world.grant(7, 10)
            await world.pass_s(9)
            world.consensus.term = 2
            await world.pass_s(0)
            assert await world.remaining_s(7) == 10
            await world.pass_s(9)
            assert await world.remaining_s(7) == 1

    asyncio.run(main())


def test_follower_does_not_expire_leases():
    async def main() -> None:
        async with World() as world:
            await world.grant(7, 10)
            world.consensus.is_leader = False
            await world.pass_s(60)
            assert world.service.machine.space.leases.find(7)
            assert await world.remaining_s(7) == 0, "it exists, but has no time left"

    asyncio.run(main())


def test_background_task_frees_the_old_revisions_of_a_large_compaction():
    async def main() -> None:
        async with World() as world:
            mvcc = world.service.mvcc
            for _ in range(5000):
                mvcc.put(b"key", b"value", 0)
                mvcc.commit()
            mvcc.compact(mvcc.revision)
            await until(lambda: mvcc.size_bytes == len(mvcc.get(b"key").framed))

    asyncio.run(main())


@pytest.mark.long
@pytest.mark.parametrize("leader_s", [7, 120, 3000])
@scenario
async def test_lease_of_events_expires_in_time_although_leaders_restart_and_change(leader_s):
    world = World()
    await world.grant(7, 3660)
    await world.put(b"event", 7)
    async with world:
        for age_s in range(1, 4000):
            if age_s % leader_s == 0:  # The new leader has no timers from before its restart.
                world.machine.restore(world.machine.snapshot())
                world.consensus.term += 1
            await world.pass_s(1)
            if not world.keys():
                break
    assert not world.keys()
    assert 3660 <= age_s <= 3660 * 1.05 + 20


@scenario
async def test_renewal_gives_a_long_lease_its_full_ttl_for_the_next_leader():
    async with World() as world:
        await world.grant(7, 100)
        await world.grant(8, 100)
        for _ in range(80):
            await world.pass_s(1)
        await world.renew(7)
        world.consensus.term += 1
        await world.pass_s(0)
        assert await world.remaining_s(7) == 100
        assert 20 <= await world.remaining_s(8) <= 40


@pytest.mark.parametrize("last", ["this member", "another member"])
@scenario
async def test_state_keeps_format_1_until_the_upgrade_of_the_last_member_cannot_be_rolled_back(last):
    world = World()
    name = world.consensus.name if last == "this member" else "other"
    await world.grant(7, 3660)
    world.add_member(name, state_format=0)
    async with world:
        for state_format, seconds, written in ((0, 1000, 1), (2, 590, 1), (snapshot.FORMAT, 20, 2)):
            world.add_member(name, state_format=state_format)
            for _ in range(seconds // 10):
                await world.pass_s(10)
            assert msgspec.msgpack.decode(next(world.machine.snapshot()))[0] == written


@scenario
async def test_lease_keeps_its_keys_until_the_alarm_corrupt_is_disarmed():
    async with World() as world:
        await world.grant(7, 10)
        await world.put(b"a", 7)
        for action, keys in (("ACTIVATE", [b"a"]), ("DEACTIVATE", [])):
            alarm = rpc_pb2.AlarmRequest(action=action, alarm=rpc_pb2.CORRUPT)
            await world.service.propose(commands.ALARM + alarm.SerializeToString())
            await world.pass_s(20)
            await world.pass_s(20)
            assert world.keys() == keys


@pytest.mark.parametrize(("command_s", "survives"), [(6, True), (16, False)])
@scenario
async def test_lease_waits_for_a_renewal_that_a_long_command_holds_up(command_s, survives):
    async with World() as world:
        await world.grant(7, 3)
        await world.put(b"lock", 7)
        await world.pass_s(0)
        for second in range(command_s):
            for observer in world.machine.step_observers:
                observer(second == 0)
            await world.pass_s(1)
        assert bool(world.keys()) == survives
        await world.pass_s(1)
        assert not world.keys()


@scenario
async def test_lease_waits_for_a_renewal_behind_many_short_commands(monkeypatch):
    async with World() as world:
        await world.grant(7, 3)
        await world.put(b"lock", 7)
        await world.pass_s(0)
        with monkeypatch.context() as backlog:
            backlog.setattr(type(world.consensus), "last_index", 1000)
            for _ in range(6):
                await world.pass_s(1)
            assert world.keys()
        world.consensus.applied_index = 1000
        await world.pass_s(2)
        assert not world.keys()
