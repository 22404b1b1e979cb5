"""What callers hear of a change of the members when one of them hangs or messages get lost; in virtual time."""

import asyncio
from dataclasses import dataclass

import pytest

from minik8s.store.raft.errors import ProposalTimeout
from minik8s.store.raft.messages import MembershipChangeReply, Message, TimeoutNow
from minik8s.store.raft.node import RaftNode
from tests.sim.store.virtual_loop import run
from tests.sim.store.world import CALM, World
from tests.waiting import until


@dataclass
class Losing(World):
    """A world without other faults, in which no message of one kind arrives."""

    kind: type[Message] | None = None

    def carry(self, sender: str, receiver: str, connection: int, message: Message) -> None:
        if self.kind is None or not isinstance(message, self.kind):
            super().carry(sender, receiver, connection, message)


async def started(world: World) -> RaftNode:
    """The leader, once it has committed something and all members have it."""
    for name in world.names:
        world.start(name)
    leader = await until(world.leader)
    await leader.propose(b"first")
    await until(lambda: all(seat.machine.length for seat in world.live()))
    return leader


async def stop(world: World) -> None:
    for seat in world.live():
        await world.crash(seat.name)


@pytest.mark.parametrize("hanging", range(4))
def test_leader_can_be_removed_whichever_member_hangs(hanging):
    async def main() -> None:
        world = World(1, 5, CALM)
        leader = await started(world)
        world.pause([name for name in world.names if name != leader.name][hanging])
        async with asyncio.timeout(30):
            await leader.remove_member(leader.name)
        assert leader.name not in leader.configuration
        await stop(world)

    run(main())


def test_leader_removal_without_a_successor_times_out():
    async def main() -> None:
        world = Losing(1, 3, CALM, kind=TimeoutNow)
        leader = await started(world)
        with pytest.raises(ProposalTimeout):
            async with asyncio.timeout(30):
                await leader.remove_member(leader.name)
        await leader.propose(b"goes on")
        await stop(world)

    run(main())


def test_member_add_with_a_lost_response_times_out_instead_of_failing():
    async def main() -> None:
        world = Losing(1, 3, CALM, kind=MembershipChangeReply)
        leader = await started(world)
        asked = next(seat.node for seat in world.live() if seat.node and seat.node is not leader)
        change = asyncio.ensure_future(asked.add_member("m3", ("m3", 1), learner=True))
        async with asyncio.timeout(30):
            await until(lambda: "m3" in asked.configuration)
            for name in set(world.names) - {asked.name}:
                await world.crash(name)
            with pytest.raises(ProposalTimeout):
                await change
        await stop(world)

    run(main())
