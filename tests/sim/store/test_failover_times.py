"""How soon the members replace a leader that has failed, and when they keep one that is slow; in virtual time."""

import asyncio
import random

import pytest

from tests.sim.store.story import Clients
from tests.sim.store.virtual_loop import run
from tests.sim.store.world import CALM, World


async def started(seed: int) -> tuple[World, Clients]:
    world = World(seed, faults=CALM)
    for name in world.names:
        world.start(name)
    await asyncio.sleep(3 + seed / 37)
    clients = Clients(world, random.Random(seed))
    assert await clients.write()
    return world, clients


async def stop(world: World) -> None:
    for name in world.names:
        await world.crash(name)


async def stall(world: World, names: list[str], seconds: float) -> None:
    for name in names:
        world.pause(name)
    await asyncio.sleep(seconds)
    for name in names:
        world.resume(name)
    await asyncio.sleep(0.5)


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("fault", ["frozen", "cut off", "mute", "deaf", "slow disk"])
def test_write_at_a_follower_succeeds_soon_after_any_fault_of_the_leader(fault, seed):
    async def main():
        world, clients = await started(seed)
        leader = world.leader().name
        followers = [name for name in world.names if name != leader]
        if fault == "frozen":
            world.pause(leader)
        if fault == "slow disk":
            world.seats[leader].disk.delay_s = 60
        if fault in ("cut off", "mute"):
            world.cut |= {(leader, name) for name in followers}
        if fault in ("cut off", "deaf"):
            world.cut |= {(name, leader) for name in followers}
        assert await clients.write(timeout_s=0.75, seat=world.seats[followers[0]])
        assert (world.leader().name == leader) == (fault == "slow disk")
        await stop(world)

    run(main())


@pytest.mark.parametrize("seed", range(4))
def test_leader_that_has_been_late_may_stall_for_the_whole_election_timeout(seed):
    async def main():
        world, _ = await started(seed)
        leader, term = world.leader().name, world.leader().term
        for seconds in (0.3, 0.85, 0.85):
            await stall(world, [leader], seconds)
        assert (world.leader().name, world.leader().term) == (leader, term)
        await stop(world)

    run(main())


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("trouble", ["machine pauses", "followers pause", "slow disks", "slow network"])
def test_leader_stays_while_the_other_members_are_as_slow_as_it(trouble, seed):
    async def main():
        world, clients = await started(seed)
        leader, term = world.leader().name, world.leader().term
        if trouble.endswith(("pauses", "pause")):
            await stall(world, [name for name in world.names if name != leader or trouble == "machine pauses"], 0.85)
        elif trouble == "slow disks":
            for seat in world.seats.values():
                seat.disk.delay_s = 2.5
        else:
            for delay_s in (0.05, 0.1, 0.2, 0.4):
                world.delays_s = {(one, other): delay_s for one in world.names for other in world.names}
                await asyncio.sleep(2)
        assert await clients.write()
        assert (world.leader().name, world.leader().term) == (leader, term)
        await stop(world)

    run(main())
