"""A store that a forced one has replaced ends when it meets its successor, and no other store does; in virtual time."""

import asyncio

import pytest

from minik8s.store.initial_cluster import InitialCluster
from tests.sim.store import disasters
from tests.sim.store.calls import Client
from tests.sim.store.disasters import FORCE, start
from tests.sim.store.machines import TOKEN, Machine, peer_url
from tests.sim.store.scenes import expect_complaint, play_without_rules, start_all

pytestmark = pytest.mark.long


async def put(machine: Machine, key: bytes = b"key") -> bool:
    if not (machine.process and machine.process.resolve):
        return False
    return bool((await Client(machine.world).call("Put", at=machine.process, patience_s=3, key=key)).response)


async def crash_after_a_write(*machines: Machine) -> None:
    await start_all(*machines)
    assert await put(machines[0])
    await asyncio.sleep(1)
    for machine in machines:
        machine.kill()


def cut_off(survivor: Machine, lost: list[Machine]) -> None:
    survivor.world.network.cuts.update((machine.name, survivor.name) for machine in lost)


async def expect_end_without_serving(machines: list[Machine], text: str, **flags) -> None:
    readiness = []
    for machine in machines:
        life = start(machine, may_exit=True, **flags).raft.life
        life.listeners.append(lambda life=life: readiness.append(life.abilities.is_ready))
    for machine in machines:
        await expect_complaint(machine, text)
        assert not machine.process
    assert not any(readiness)


@pytest.mark.parametrize("has_data", [True, False], ids=["old disks", "empty disks"])
@pytest.mark.parametrize("place", [0, 2], ids=["first name", "last name"])
def test_lost_members_exit_before_they_serve_although_their_successor_answers_slowly(place, has_data):
    async def story(world, *machines):
        lost = list(machines)
        await crash_after_a_write(*machines)
        survivor = lost.pop(place)
        await start_all(survivor, **FORCE)
        for machine in lost:
            world.network.delays_s[survivor.name, machine.name] = 0.8
            if not has_data:
                machine.data_dir.unlink()
        await expect_end_without_serving(lost, "is kept, and has no writes that the new store lacks")
        assert await put(survivor)

    play_without_rules(story)


@pytest.mark.parametrize("has_data", [True, False], ids=["old disks", "empty disks"])
def test_members_that_served_while_cut_off_exit_tell_of_their_writes_and_stay_down(has_data):
    async def story(world, survivor, *lost):
        await crash_after_a_write(survivor, *lost)
        await start_all(survivor, **FORCE)
        cut_off(survivor, lost)
        for machine in () if has_data else lost:
            machine.data_dir.unlink()
        await start_all(*lost, may_exit=True)
        assert await put(lost[0], b"only in the old store")

        world.network.cuts.clear()
        for machine in lost:
            await expect_complaint(machine, "is kept, and has writes that the new store lacks")
        survivor.kill()
        await expect_end_without_serving(lost, "delete /data/wal/REPLACED")

        for machine in lost:
            (machine.data_dir / "wal" / "REPLACED").unlink()
        await start_all(*lost)
        assert (await Client(world).insist("Range", key=b"only in the old store")).response.count == 1

    play_without_rules(story)


def test_successor_is_heard_under_another_name_and_after_it_was_forced_again():
    async def story(world, survivor, *lost):
        await crash_after_a_write(survivor, *lost)
        for flags in (FORCE, {}):
            await start_all(survivor, **flags)
        cluster = InitialCluster("another token", {"new": (peer_url(survivor.name),)})
        await start_all(survivor, name="new", cluster=cluster, **FORCE)
        await expect_end_without_serving(lost, "its peer at m0:2380 belongs to one that was started with --force")

    play_without_rules(story)


@pytest.mark.parametrize("host", ["{name}@{name}", "{name}"], ids=["added by name", "added without a name"])
def test_members_of_a_grown_store_exit_if_they_return_empty_with_the_whole_list(host):
    async def story(world, survivor, *lost):
        survivor.peers = [survivor.name]
        await start_all(survivor)
        for count, machine in enumerate(lost, 2):
            await Client(world).insist("MemberAdd", peerURLs=[peer_url(host.format(name=machine.name))])
            machine.peers = list(world.machines)[:count]
            await start_all(machine, joins=True)
        for machine in lost:
            machine.kill()
            machine.data_dir.unlink()
            machine.peers = list(world.machines)
        await start_all(survivor, **FORCE)
        await expect_end_without_serving(lost, "StoreReplaced")

    play_without_rules(story)


def test_member_without_data_that_was_stopped_can_be_added_in_the_same_directory():
    async def story(world, survivor, lost, other):
        await crash_after_a_write(survivor, lost, other)
        await start_all(survivor, **FORCE)
        lost.data_dir.unlink()
        await expect_end_without_serving([lost], "If that store lists it already, run: minik8s store member repair")
        await Client(world).insist("MemberAdd", peerURLs=[peer_url(f"{lost.name}@{lost.name}")])
        lost.peers = [survivor.name, lost.name]
        await start_all(lost, joins=True)

        survivor.kill()  # The added member knows the predecessor, too.
        await expect_end_without_serving([other], f"its peer at {lost.name}:2380")

    play_without_rules(story)


def test_forced_copy_at_another_address_stops_nobody():
    async def story(world, *machines):
        await crash_after_a_write(*machines)
        copy = world.machines["copy"] = Machine(world, "copy", machines[0].peers)
        copy.disk.root = disasters.remains_of(machines[0]).root
        cluster = InitialCluster(TOKEN, {"m0": (peer_url("m0"),)})
        await start_all(copy, name="m0", cluster=cluster, **FORCE)
        await start_all(*machines[1:])
        await asyncio.sleep(10)
        await start_all(machines[0])
        assert [await put(machine) for machine in (copy, *machines)] == [True] * 4

    play_without_rules(story)


@pytest.mark.parametrize("other_token", [TOKEN, "other"])
def test_forced_store_at_the_address_of_a_peer_does_not_stop_a_store_that_it_has_not_replaced(other_token):
    async def story(world, stranger, *sound):
        cluster = InitialCluster(other_token, {stranger.name: (peer_url(stranger.name),)})
        for flags in ({}, FORCE):
            await start_all(stranger, cluster=cluster, **flags)
        await start_all(*sound)
        await asyncio.sleep(10)
        assert await put(sound[0])

    play_without_rules(story)


@pytest.mark.parametrize(("is_silent", "limit_s"), [(False, 0.7), (True, 1.5)], ids=["refuses", "is silent"])
def test_start_waits_only_for_a_silent_peer_and_only_for_an_election_timeout(is_silent, limit_s):
    async def story(world, *machines):
        await start_all(*machines)
        restarted, down = (machine for machine in machines if not machine.process.raft.is_leader)
        down.kill(cuts_power=is_silent)
        process = start(restarted)
        await asyncio.sleep(limit_s)
        assert not process.why_not_ready()

    play_without_rules(story)
