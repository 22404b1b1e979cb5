"""Members of a release without sessions, and their upgrade. They say so in the log, and `calls` hides ids from them."""

import asyncio
from contextlib import AbstractContextManager
from typing import Any
from unittest import mock

from minik8s.store import member
from minik8s.store.services import sessions
from tests.sim.store.calls import Client
from tests.sim.store.world import World


def release_seams(world: World) -> AbstractContextManager[Any]:
    published_by = member._published

    def published(config: member.Config) -> Any:
        message = published_by(config)
        if config.name in world.machines and world.machines[config.name].is_old:
            message.stateFormat = 2
        return message

    return mock.patch.object(member, "_published", published)


async def upgrade_members(actor: Client) -> None:
    world = actor.world

    def waiting() -> list[str]:
        return [machine.name for machine in world.members() if not machine.process or machine.process.why_not_ready()]

    await asyncio.sleep(actor.rng.uniform(2, 4))
    for machine in world.members():
        await world.expect("every member catches up", waiting)
        world.scheduler.tell(f"{machine.name} is upgraded")
        machine.kill()
        machine.is_old = False
        machine.start()
        upgraded = machine.process
        upgraded_s = world.loop.time()
        await asyncio.sleep(0.1)
        if any(other.is_old for other in world.members()):
            await asyncio.sleep(sessions.ROLLBACK_WINDOW_S)
    # Only a sole member is sure to have seen the old release just now. It forgets that if it restarts.
    await actor.insist("Open")
    is_early = world.loop.time() < upgraded_s + sessions.ROLLBACK_WINDOW_S
    if (
        world.history.state.sessions.incarnation
        and is_early
        and [upgraded] == [each.process for each in world.members()]
    ):
        world.scheduler.fail("an upgrade can be undone", "the first session is opened just after the upgrade")
    while not world.history.state.sessions.incarnation:
        await actor.call("Open", patience_s=1)
        await asyncio.sleep(0.5)
    world.scheduler.reach("an upgrade to sessions")
