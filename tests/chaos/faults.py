"""What is done to a cluster while it works: one fault at a time, mended before the next."""

import asyncio
import random
import resource
import signal
import time
from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

from minik8s.kit.process.network_fault_files import AffectedConnections, InjectedFault, publish_fault
from tests.chaos.cluster import RECOVERY_TIMEOUT_S, Cluster
from tests.chaos.links import Links
from tests.chaos.recorder import Recorder
from tests.chaos.short_log import SNAPSHOT_ENTRIES
from tests.helpers.waiting import until

KINDS = ("kill", "pause", "partition", "restart-all")
ALL_KINDS = (*KINDS, "lose-leader", "delay", "slow-disk", "transfer")
_WEIGHTS = {
    "kill": 13,
    "pause": 3,
    "partition": 4,
    "restart-all": 1,
    "lose-leader": 3,
    "delay": 4,
    "slow-disk": 4,
    "transfer": 13,
}


@dataclass
class Faults:
    """Leaders are hit two times out of three."""

    cluster: Cluster
    links: Links
    recorder: Recorder
    rng: random.Random
    kinds: tuple[str, ...] = KINDS
    counts: dict[str, int] = field(default_factory=lambda: dict.fromkeys(ALL_KINDS, 0))
    kills: int = 0
    """Of leaders."""
    failover_s: list[float] = field(default_factory=list)
    broken_transfers: Counter[str] = field(default_factory=Counter)
    """By what was done while a follower had a part of a snapshot."""

    async def run(self) -> None:
        """One fault after the other, until cancelled; then all is mended."""
        acts: dict[str, Callable[[], Awaitable[None]]] = {
            "kill": self._kill,
            "pause": self._pause,
            "partition": self._partition,
            "restart-all": self._restart_all,
            "lose-leader": self._lose_leader,
            "delay": self._delay,
            "slow-disk": self._slow_disk,
            "transfer": self._break_transfer,
        }
        weights = [_WEIGHTS[kind] for kind in self.kinds]
        while True:
            await asyncio.sleep(self.rng.uniform(0.3, 1.2))
            kind = self.rng.choices(self.kinds, weights)[0]
            self.counts[kind] += 1
            await acts[kind]()
            await self._healthy()

    async def mend(self) -> None:
        """Everybody runs and hears everybody."""
        self.links.mend()
        for name in self.cluster.names:
            if self.cluster.is_running(name):
                self.cluster.signal(name, signal.SIGCONT)
            else:
                await self.cluster.start(name)

    async def _kill(self) -> None:
        leader = await self.cluster.leader()
        victim = leader if self.rng.random() < 0.8 else self.rng.choice(self.cluster.names)
        killed_s = time.monotonic()
        await self.cluster.end(victim)
        if victim == leader:
            self.kills += 1
            await self._writes_again(killed_s)
        await asyncio.sleep(self.rng.uniform(0, 1))
        await self.cluster.start(victim)

    async def _writes_again(self, since_s: float) -> None:
        """Wait for a write begun after `since_s` to be acknowledged."""
        async with asyncio.timeout(RECOVERY_TIMEOUT_S):
            while self.recorder.last_begun_s <= since_s:
                await self.recorder.progress.wait()
        self.failover_s.append(time.monotonic() - since_s)

    async def _pause(self) -> None:
        victim = await self._victim()
        self.cluster.signal(victim, signal.SIGSTOP)
        await asyncio.sleep(self.rng.uniform(0.2, 3))
        self.cluster.signal(victim, signal.SIGCONT)

    async def _partition(self) -> None:
        victim = await self._victim()
        others = [name for name in self.cluster.names if name != victim]
        way = self.rng.choice(["both", "both", "in", "out"])
        if way != "in":
            self.links.cut([victim], others)
        if way != "out":
            self.links.cut(others, [victim])
        await asyncio.sleep(self.rng.uniform(0.5, 4))
        self.links.mend()

    async def _lose_leader(self) -> None:
        leader = await self.cluster.leader()
        follower = self.rng.choice([name for name in self.cluster.names if name != leader])
        self.links.cut([leader, follower], [leader, follower])
        await asyncio.sleep(self.rng.uniform(0.5, 4))
        self.links.mend()

    async def _delay(self) -> None:
        victim = frozenset([await self._victim()])
        others = frozenset(self.cluster.names) - victim
        connections = tuple(
            AffectedConnections(sources=one, destinations=self._addresses(other), hits_sent=True, hits_received=True)
            for one, other in ((victim, others), (others, victim))
        )
        delay_s = self.rng.uniform(0.02, 1)
        await self._inject(InjectedFault(kind="delay", targets=victim, connections=connections, delay_s=delay_s))

    async def _slow_disk(self) -> None:
        victim = frozenset([await self._victim()])
        await self._inject(InjectedFault(kind="slow-disk", targets=victim, delay_s=self.rng.uniform(0.1, 3)))

    async def _break_transfer(self) -> None:
        """Let a follower fall behind. While it gets a snapshot, kill it or the leader, or fill the disk of one."""
        cluster = self.cluster
        leader = await cluster.leader()
        follower = self.rng.choice([name for name in cluster.names if name != leader])
        await cluster.end(follower)
        await self._wait_for_entries(round(self.rng.uniform(1.2, 2.2) * SNAPSHOT_ENTRIES))
        draft = cluster.directory / follower / "snap" / "received.tmp"
        draft.unlink(missing_ok=True)  # as the start would
        await cluster.start(follower)

        healthy = asyncio.ensure_future(self._healthy(lag_max=SNAPSHOT_ENTRIES // 10))
        try:
            await until(lambda: draft.exists() or healthy.done(), within_s=RECOVERY_TIMEOUT_S)
        finally:
            healthy.cancel()
        role, victim = self.rng.choice([("follower", follower), ("leader", await cluster.leader())])
        is_killed = self.rng.random() < 0.5
        await asyncio.sleep(self.rng.uniform(0, 0.2))
        if draft.exists():
            self.broken_transfers[f"{'kill' if is_killed else 'full disk'} of the {role}"] += 1
        await (cluster.end(victim) if is_killed else self._fill_disk(victim))
        await self.mend()

    async def _wait_for_entries(self, count: int) -> None:
        async def last_index() -> int:
            statuses = await asyncio.gather(*map(self.cluster.status, self.cluster.processes))
            return max([status.raftIndex for status in statuses if status], default=0)

        wanted_index = await until(last_index, within_s=RECOVERY_TIMEOUT_S) + count

        async def has_entries() -> bool:
            return await last_index() >= wanted_index

        await until(has_entries, "further writes", within_s=RECOVERY_TIMEOUT_S)

    async def _fill_disk(self, name: str) -> None:
        """Make each write of a member to a file fail, until it has stopped because of that."""
        process = self.cluster.processes[name]
        resource.prlimit(process.pid, resource.RLIMIT_FSIZE, (0, 0))
        try:
            await asyncio.wait_for(process.wait(), RECOVERY_TIMEOUT_S)
        finally:
            await self.cluster.end(name)

    async def _inject(self, fault: InjectedFault) -> None:
        assert self.cluster.faults_directory
        with publish_fault(self.cluster.faults_directory, "chaos", fault, fault.appliers):
            await asyncio.sleep(self.rng.uniform(0.5, 4))

    def _addresses(self, names: frozenset[str]) -> frozenset[tuple[str, int]]:
        places = (self.cluster.advertised_peer_address[name].partition(":") for name in names)
        return frozenset((host, int(port)) for host, _, port in places)

    async def _restart_all(self) -> None:
        for name in self.cluster.names:
            await self.cluster.end(name)
        order = self.rng.sample(self.cluster.names, len(self.cluster.names))
        for name in order:
            await self.cluster.start(name)

    async def _victim(self) -> str:
        leader = await self.cluster.leader()
        return leader if self.rng.random() < 2 / 3 else self.rng.choice(self.cluster.names)

    async def _healthy(self, lag_max: int = 200) -> None:
        """Wait until every replica has a leader and is close behind it."""
        async with asyncio.timeout(RECOVERY_TIMEOUT_S):
            while True:
                found = await asyncio.gather(*(self.cluster.status(name) for name in self.cluster.names))
                if all(status and status.leader for status in found):
                    revisions = [status.header.revision for status in found]
                    if max(revisions) - min(revisions) < lag_max:
                        return
                await asyncio.sleep(0.05)
