"""The members that a forced cluster has replaced come back at random moments, with old or empty disks, or cut off.

A service manager starts each again whenever it exits, and a client keeps writing to it.
"""

import asyncio
import math
import random
from collections import defaultdict
from collections.abc import Callable, Collection

from tests.sim.store.calls import Client
from tests.sim.store.machines import Machine, MemberProcess
from tests.sim.store.network import Socket
from tests.sim.store.world import World

_ENDS = "a replaced member acknowledges no write after it has reached its successor"
_EXITS = "a replaced member exits"
_TELLS_OF_WRITES = "a replaced member does not deny writes that its successor lacks"


class LostMembers:
    """Runs the lost members, and checks them. `ahead` are those whose disks have writes that the survivor lacks."""

    def __init__(
        self, survivor: Machine, lost: list[Machine], ahead: Collection[str], start: Callable[..., MemberProcess]
    ) -> None:
        self._world: World = survivor.world
        self._survivor = survivor
        self._lost = lost
        self._start = start
        self._with_more_writes = set(ahead)
        self._reached_s = {machine.name: math.inf for machine in lost}
        self._received: dict[Socket, bytes] = defaultdict(bytes)
        self._world.network.on_received = self._on_received
        self._tasks = []
        for machine in lost:
            rng = random.Random(f"{self._world.seed} {machine.name}")
            self._tasks.append(self._world.loop.spawn(self._keep_running(machine, rng)))
            self._tasks.append(self._world.loop.spawn(self._keep_writing(machine)))

    async def expect_all_to_end(self) -> None:
        """Let them go on for a while. Then heal the network, and expect each to exit that can find the survivor."""
        await asyncio.sleep(12)
        for task in self._tasks:
            task.cancel()
        self._world.network.cuts.clear()

        def running() -> list[str]:
            processes = [machine.process for machine in self._lost if machine.process]
            return [process.name for process in processes if self._can_be_told(process)]

        await self._world.expect(_EXITS, running, within_s=10)

    def _can_be_told(self, process: MemberProcess) -> bool:
        """Whether a member knows its own store, and has the survivor as a peer. A removed one has no say."""
        return bool(process.raft.known_cluster_id) and self._survivor.name in process.raft.members

    async def _keep_running(self, machine: Machine, rng: random.Random) -> None:
        cuts, link = self._world.network.cuts, (machine.name, self._survivor.name)
        await asyncio.sleep(rng.choice((0, 0, rng.uniform(0, 8))))
        while True:
            cuts[link] = rng.random() < 0.5
            if not machine.process:
                self._check_last_exit(machine)
                self._start(machine, may_exit=True)
            await asyncio.sleep(rng.uniform(0.5, 5))
            if rng.random() < 0.15:
                machine.kill(cuts_power=rng.random() < 0.5)

    async def _keep_writing(self, machine: Machine) -> None:
        client, scheduler = Client(self._world), self._world.scheduler
        while True:
            await asyncio.sleep(0.1)
            if not (machine.process and machine.process.resolve):
                continue
            call = await client.call("Put", at=machine.process, key=b"at a lost member")
            if not call.response:
                continue
            scheduler.reach("a write of a replaced store that has not met its successor")
            self._with_more_writes.add(machine.name)
            if call.ended_s > self._reached_s[machine.name]:
                scheduler.fail(_ENDS, f"{call} succeeds")

    def _on_received(self, socket: Socket, data: bytes) -> None:
        """Record when a lost member has a whole message of the forced member."""
        process = socket.loop
        if socket.peer.loop.name != self._survivor.name or process.name not in self._reached_s:
            return
        self._received[socket] += data
        frame = self._received[socket]
        if len(frame) >= 4 + int.from_bytes(frame[:4], "little") and self._can_be_told(process):
            self._reached_s[process.name] = min(self._reached_s[process.name], process.time())

    def _check_last_exit(self, machine: Machine) -> None:
        scheduler, last_exit = self._world.scheduler, machine.last_exit
        machine.last_exit = ""
        if not last_exit.startswith("StoreReplaced"):
            return
        verdict = last_exit.partition("is kept, and ")[2].partition(" that")[0]
        scheduler.reach(f"a replaced member that {verdict}")
        if verdict == "has no writes" and machine.name in self._with_more_writes:
            scheduler.fail(_TELLS_OF_WRITES, last_exit)
