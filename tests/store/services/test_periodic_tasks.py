"""Leases end when they run out, not before, whoever leads."""

import asyncio

import pytest

from minik8s.store.raft.errors import NoLeader
from minik8s.store.services.autocompaction import Retention
from minik8s.store.state import commands
from minik8s.wire.etcd import rpc_pb2
from tests.helpers.factories import scenario
from tests.helpers.waiting import until
from tests.store.leases import World
from tests.store.state.machines import open_session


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


@pytest.mark.parametrize("role", ["leader", "follower", "damaged leader"])
@scenario
async def test_only_a_healthy_leader_does_each_task_that_writes(role):
    world = World(retention=Retention("revision", 1))
    for lease_id, ttl_s in ((7, 10), (8, 9000)):
        await world.grant(lease_id, ttl_s)
        await world.put(b"%d" % lease_id, lease_id)
    world.machine.apply(open_session(1))
    world.consensus.is_leader = role != "follower"
    world.service.life.update(damage="it differs" if "damaged" in role else "")
    async with world:
        for _ in range(3):
            await world.pass_s(200)
    space = world.machine.space
    done = [not space.leases.find(7), space.leases.checkpoints, space.mvcc.compact_revision > 0]
    assert {*map(bool, done), bool(world.machine.sessions.head.ticks)} == {role == "leader"}


@scenario
async def test_member_without_a_leader_ends_only_the_streams_that_require_one_and_reports_progress_to_others():
    async with World(progress_interval_s=5) as world:
        strict, patient = (world.service.open_watch_stream() for _ in range(2))
        strict.requires_leader = True
        patient.create_watcher(rpc_pb2.WatchCreateRequest(key=b"a", progress_notify=True))
        ended = asyncio.ensure_future(anext(strict))
        for leader, seconds in (("local", 0), (None, 2), ("local", 1), (None, 2), (None, 5)):
            assert not ended.done()
            world.consensus.leader = leader
            await world.pass_s(seconds)
        assert "no leader" in str(ended.exception())
        assert len(patient.take_responses()) == 2
        patient.request_progress()
        await anext(patient)


@scenario
async def test_tasks_that_keep_failing_are_a_problem_until_they_succeed():
    async def fail(command):
        raise NoLeader

    world = World()
    await world.grant(7, 10)
    world.consensus.propose = fail
    async with world:
        for seconds, has_problem in ((0, False), (20, False), (20, True)):
            await world.pass_s(seconds)
            assert bool(world.service.life.problems) is has_problem
        del world.consensus.propose
        await world.pass_s(1)
        assert not world.service.life.problems


@scenario
async def test_member_that_has_replayed_its_log_reports_the_age_of_a_lease():
    world = World()
    await world.grant(7, 100)
    for number in range(4):
        world.machine.apply(commands.lease_checkpoint_command(number))
    assert await world.remaining_s(7) == 70
