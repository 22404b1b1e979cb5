"""Runs a scripted scene, instead of random faults, in a world that checks all rules."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

from msgspec.msgpack import decode

from minik8s.store.raft.messages import Message
from tests.sim.store import disasters
from tests.sim.store.calls import Client
from tests.sim.store.disasters import Remains, expect_ready, start
from tests.sim.store.files import Directory
from tests.sim.store.machines import MemberProcess
from tests.sim.store.plan import Settings
from tests.sim.store.world import World

_NAMES = ["m0", "m1", "m2"]

Scene = Callable[[World, MemberProcess, list[MemberProcess]], Coroutine[Any, Any, None]]


def play(scene: Scene, seed: int = 1, **settings: Any) -> None:
    """Call `scene` with a world that has settled, its leader and its followers."""

    async def story(world: World) -> None:
        await asyncio.sleep(3 + seed / 37)
        leader = world.leader()
        assert await writes(leader)
        async with asyncio.timeout(120):
            await scene(world, leader, [process for process in world.processes() if process is not leader])

    world = World(seed, Settings(**settings))
    world.run(story)
    assert not world.scheduler.violation, world.scheduler.violation


def play_without_rules(story, **settings) -> None:
    """Run a story with three machines that have not started yet."""
    world = disasters.world_after(
        World(1, Settings(**settings)), dict.fromkeys(_NAMES, Remains(_NAMES, False, Directory()))
    )
    world.run(lambda world: story(world, *world.machines.values()))
    assert not world.scheduler.violation, world.scheduler.violation


async def start_all(*machines, **flags) -> None:
    for machine in machines:
        start(machine, **flags)
    await expect_ready(machines[0].world, "the store works", list(machines))


async def expect_complaint(machine, text: str) -> None:
    def complaint() -> object:
        said = machine.process.why_not_ready() if machine.process else machine.last_exit
        return text not in said and f"{machine.name} says {said!r}"

    await machine.world.expect("a member that cannot go on says why", complaint, within_s=20)


async def writes(process: MemberProcess, within_s: float = 30) -> bool:
    return bool((await Client(process.world).call("Put", at=process, patience_s=within_s, key=b"a")).response)


async def run_in(process: MemberProcess, coroutine: Coroutine[Any, Any, Any]) -> Any:
    task, done = process.create_task(coroutine), asyncio.Event()
    task.add_done_callback(lambda task: done.set())
    await done.wait()
    return task.result()


def lose_all(world: World, kind: type[Message]) -> None:
    world.network.drops = lambda data: decode(data[4:])[0] == kind.__struct_config__.tag


def links(senders: list[MemberProcess], receivers: list[MemberProcess]) -> list[tuple[str, str]]:
    return [(sender.name, receiver.name) for sender in senders for receiver in receivers]
