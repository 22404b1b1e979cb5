"""Runs a scripted scene, instead of random faults, in a world that checks all rules."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

from msgspec.msgpack import decode

from minik8s.store.raft.messages import Message
from tests.sim.store.calls import Client
from tests.sim.store.machines import MemberProcess
from tests.sim.store.plan import Settings
from tests.sim.store.world import World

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
