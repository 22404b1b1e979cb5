"""Hurt a real three-replica store under load, record what its clients saw, and hold it against etcd's promises.

Clients on all replicas read and write ten keys; watchers on all replicas follow; leaders are killed, replicas stopped
and cut off, the whole cluster restarted. Every episode of at most ten seconds ends with a guard write that all earlier
calls precede. Then `minik8s.tools.verify` decides. Meanwhile, four Python clients increment a counter by
compare-and-set. It must be exact, and none of its writes may have an unknown outcome, except with etcd. The
clients wait for an outcome as long as the harness waits for the store to recover.

    scripts/chaos store --seconds 600
    scripts/chaos store --seconds 3600 --faults all    # also delays, slow disks, and members that lose only the leader
    scripts/chaos store --seconds 1200 --faults transfer,kill --rate 30    # kills and full disks during transfers
    scripts/chaos store --seconds 60 --faults kill --seed 7 --history /tmp/history.jsonl
    scripts/chaos store --seconds 600 --faults all --client
    scripts/chaos store --seconds 600 --faults kill --client --etcd etcd

With --client, the calls and watches go through `minik8s.store.client`. Then, for as long again and under the same kinds
of faults, blocking clients increment a counter under a lock.
"""

import argparse
import asyncio
import contextlib
import json
import random
import shutil
import statistics
import sys
import tempfile
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from pathlib import Path

import grpc

from minik8s.store.client import AsyncStoreClient
from minik8s.tools.verify import history as h
from minik8s.tools.verify.report import VerificationReport, verify
from minik8s.wire.etcd import rpc_pb2
from tests.chaos import short_log
from tests.chaos.client import (
    GUARD,
    CompareAndSetCounter,
    LockedCounter,
    client_arguments,
    is_for_client,
    record_call,
    record_watch,
)
from tests.chaos.cluster import RECOVERY_TIMEOUT_S, Cluster
from tests.chaos.faults import ALL_KINDS, KINDS, Faults
from tests.chaos.links import Links
from tests.chaos.recorder import Recorder
from tests.chaos.traffic import Traffic
from tests.helpers.waiting import until

_ALL = ("\0", "\0")
_TIMEOUT_S = 2.0
_COUNTERS = 4
_COUNTER_PAUSE_S = 0.02
_ONLY_FOR_OURS = ("delay", "slow-disk", "transfer")
_KEPT_REVISIONS = 1500  # more, so that a watch that leaves a frozen member is seldom overtaken by a compaction


@dataclass
class Load:
    """Clients and watchers of a cluster, in episodes."""

    cluster: Cluster
    recorder: Recorder
    rng: random.Random
    clients: int = 12
    calls_per_s: float = 300.0
    counter: CompareAndSetCounter | None = None
    _is_open: asyncio.Event = field(default_factory=asyncio.Event)
    _busy: int = 0
    _guards: int = 0
    _tasks: list[asyncio.Task[None]] = field(default_factory=list)

    @property
    def _whole(self) -> range:
        """The watchers that follow everything."""
        return range(len(self.cluster.names))

    async def run(self, seconds: float, episode_s: float) -> None:
        """Load for so long; may be called again."""
        loop = asyncio.get_running_loop()
        end_s = loop.time() + seconds
        if not self._tasks:
            watchers = (self._watch(number) for number in range(2 * len(self.cluster.names)))
            clients = (self._client(number) for number in range(self.clients))
            counters = [self._count(self.counter, self.clients + n) for n in range(_COUNTERS)] if self.counter else []
            self._tasks = [asyncio.ensure_future(task) for task in (*watchers, *clients, *counters)]
        while (rest_s := end_s - loop.time()) > 0:
            self._is_open.set()
            await asyncio.sleep(min(episode_s, rest_s))
            await self._end_episode()

    async def end(self, patience_s: float = 60) -> bool:
        """Once all is mended, the last guard, and its hash everywhere; whether the watchers saw it."""
        await self.cluster.settled()
        last = await self._end_episode()
        try:
            async with asyncio.timeout(patience_s):
                await until(lambda: all(self.recorder.next_revisions.get(one, 0) > last for one in self._whole))
        except TimeoutError:
            return False
        finally:
            for task in self._tasks:
                task.cancel()
            for ending in await asyncio.gather(*self._tasks, return_exceptions=True):
                if isinstance(ending, Exception):
                    raise ending
        await self.cluster.settled()
        await self._hash_all(last)
        return True

    async def _client(self, number: int) -> None:
        """One call after the other, on the next replica after each failure."""
        traffic = Traffic(number, random.Random(self.rng.random()))
        names, turn = self.cluster.names, number
        rng = random.Random(self.rng.random())
        while True:
            await self._is_open.wait()
            request = traffic.next(self.recorder.revision)
            member = names[turn % len(names)]
            self._busy += 1
            try:
                answer = await self._call(number, member, request)
            finally:
                self._busy -= 1
            if answer:
                traffic.heard(answer)
            else:
                turn += 1
            await asyncio.sleep(rng.expovariate(self.calls_per_s / self.clients) if answer else 0.02)

    async def _count(self, counter: CompareAndSetCounter, number: int) -> None:
        async with AsyncStoreClient(**client_arguments(self.cluster, number)) as client:
            while True:
                await self._is_open.wait()
                self._busy += 1
                try:
                    await counter.increment(number, client)
                finally:
                    self._busy -= 1
                await asyncio.sleep(_COUNTER_PAUSE_S)

    async def _call(self, number: int, member: str, request: h.Request) -> h.CallResponse | None:
        return await self.recorder.call(number, member, self.cluster.channel(member), request, _TIMEOUT_S)

    async def _watch(self, number: int) -> None:
        """Half the watchers follow everything, each from replica to replica; the others a part, from now on."""
        names, turn = self.cluster.names, number
        is_whole = number in self._whole
        next_revision = 1 if is_whole else 0
        while True:
            member = names[turn % len(names)]
            if is_whole:
                watch = h.RecordedWatch(number, member, *_ALL, start_revision=next_revision, has_previous=True)
            else:
                watch = h.RecordedWatch(number, member, "k", "l", start_revision=next_revision, without=("delete",))
            channel = self.cluster.new_channel(member)
            try:
                # A watch ends after a while, so that many are resumed.
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(5 + 10 * self.rng.random()):
                        await self.recorder.watch(watch, channel, asks_s=0.0 if number % 2 else 0.3)
            finally:
                await channel.close()
            next_revision = self.recorder.next_revisions[number]
            turn += 1

    async def _end_episode(self) -> int:
        """Let calls end, write the guard, compare hashes; the guard's revision."""
        self._is_open.clear()
        await until(lambda: not self._busy, within_s=2 * RECOVERY_TIMEOUT_S)  # An increment makes two calls.
        answer: h.CallResponse | None = None
        while answer is None or answer.error:
            self._guards += 1
            request = h.Txn(success=(h.Put(GUARD, str(self._guards)), h.Range(*_ALL)))
            member = self.cluster.names[self._guards % len(self.cluster.names)]
            answer = await self.recorder.call(-1, member, self.cluster.channel(member), request, _TIMEOUT_S)
        self.recorder.write(h.QuiescentPoint(self._guards))
        await self._hash_all(answer.revision)
        return answer.revision

    async def _hash_all(self, revision: int) -> None:
        """The hash of every replica that answers and is so far."""
        for member in self.cluster.names:
            await self._hash(member, revision)

    async def _hash(self, member: str, revision: int) -> None:
        with contextlib.suppress(grpc.aio.AioRpcError):
            request = rpc_pb2.HashKVRequest(revision=revision)
            found = await self.cluster.call(member, "Maintenance/HashKV", request, rpc_pb2.HashKVResponse, 1)
            self.recorder.write(h.HashKvResponse(member, revision, found.compact_revision, found.hash))


@dataclass
class ClientLoad(Load):
    """The same load through the Python client, which chooses its members itself."""

    _clients: dict[int, AsyncStoreClient] = field(default_factory=dict)

    async def _client(self, number: int) -> None:
        async with AsyncStoreClient(**client_arguments(self.cluster, number)) as self._clients[number]:
            await super()._client(number)

    async def _call(self, number: int, member: str, request: h.Request) -> h.CallResponse | None:
        if is_for_client(request):
            return await record_call(self.recorder, number, self._clients[number], request)
        if isinstance(request, h.Compact):
            request = h.Compact(max(1, request.revision - _KEPT_REVISIONS))
        return await super()._call(number, member, request)

    async def _watch(self, number: int) -> None:
        keys = _ALL if number in self._whole else ("k", "l")
        async with AsyncStoreClient(**client_arguments(self.cluster, number)) as client:
            while True:
                start_revision = self.recorder.next_revisions.get(number, 1)
                await record_watch(self.recorder, client, h.RecordedWatch(number, "any", *keys, start_revision))


@dataclass
class Outcome:
    """A run's verdict."""

    report: VerificationReport
    faults: Faults
    seed: int
    cas_counter: CompareAndSetCounter
    counter: LockedCounter | None = None

    def as_json(self) -> dict[str, object]:
        """As scripts/chaos --json prints it."""
        gaps = self.faults.failover_s
        return {
            "acked": self.report.acked,
            "lost": self.report.lost,
            "violations": len(self.report.violations),
            "linearizable": self.report.is_linearizable,
            "kills": self.faults.kills,
            "failover_s": {
                "p50": round(statistics.median(gaps), 3) if gaps else None,
                "max": round(max(gaps), 3) if gaps else None,
            },
            "seed": self.seed,
            "cas_counter": self.cas_counter.as_json(),
            **({"counter": self.counter.as_json()} if self.counter else {}),
        }


@contextlib.asynccontextmanager
async def hurt(faults: Faults) -> AsyncIterator[None]:
    """Faults while the context lasts, all mended after it. A harness that gives up raises."""
    task = asyncio.ensure_future(faults.run() if faults.kinds else asyncio.sleep(0))
    try:
        yield
    finally:
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task
        await faults.mend()


async def run(
    directory: Path,
    file: Path,
    *,
    seconds: float,
    seed: int,
    kinds: tuple[str, ...] = KINDS,
    episode_s: float = 8.0,
    calls_per_s: float = 300.0,
    through_client: bool = False,
    etcd_program: str = "",
) -> Outcome:
    """One run on a fresh cluster, its history in `file`."""
    if etcd_program:
        cluster = Cluster(directory, with_tls=True, kind="etcd", etcd_program=etcd_program)
    else:
        cluster = Cluster(directory, with_tls=True, flags=("--watch-progress-notify-interval=700ms",))
        cluster.faults_directory = directory / "faults"
    if "transfer" in kinds:
        cluster.command = (
            sys.executable,
            "-P",
            short_log.__file__,
            "store",
            f"--snapshot-count={short_log.SNAPSHOT_ENTRIES}",
        )
    counter = None
    with file.open("wb") as output:
        recorder = Recorder(output)
        async with Links(cluster) as links, cluster:
            await cluster.settled()
            # Each with chance of its own, so that faults come in the same order however many calls there are.
            faults = Faults(cluster, links, recorder, random.Random(seed), kinds)
            load_type = ClientLoad if through_client else Load
            cas_counter = CompareAndSetCounter(recorder)
            load = load_type(cluster, recorder, random.Random(seed), calls_per_s=calls_per_s, counter=cas_counter)
            async with hurt(faults):
                await load.run(seconds, episode_s)
            is_complete = await load.end()
            await cas_counter.read_result(cluster)
            if through_client:
                counter = LockedCounter(cluster, recorder)
                async with hurt(faults):
                    await counter.run(seconds)
                await counter.read_result()
    with file.open("rb") as lines:
        report = verify(h.read_history(lines))
    if not is_complete:
        report.violations.append("a watch of everything did not come to the last revision within a minute")
    if not cas_counter.is_right(allows_unknown=bool(etcd_program)):
        report.violations.append(f"the counter by compare-and-set is wrong: {cas_counter.as_json()}")
    if counter and not counter.is_exact:
        report.violations.append(f"the counter under the lock is wrong after {counter.puts} puts: {counter.as_json()}")
    return Outcome(report, faults, seed, cas_counter, counter)


def main() -> int:
    """Exit code 0 if nothing was lost and nothing is wrong."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=60, help="of load (60)")
    parser.add_argument(
        "--faults", default=",".join(KINDS), help=f"which, of {','.join(ALL_KINDS)}; or all, or none (the first four)"
    )
    parser.add_argument("--seed", type=int, help="of traffic and faults; timing is the machine's (random)")
    parser.add_argument("--rate", type=float, default=300, help="calls per second, about (300)")
    parser.add_argument("--history", type=Path, help="keep the history here, for minik8s verify")
    parser.add_argument("--client", action="store_true", help="use the Python client, and also count under its lock")
    parser.add_argument("--etcd", metavar="PROGRAM", default="", help="run this etcd instead of our store")
    parser.add_argument("--json", action="store_true", help="print the verdict as JSON")
    args = parser.parse_args()
    named = tuple(kind for kind in args.faults.split(",") if kind and kind != "none")
    kinds = ALL_KINDS if named == ("all",) else named
    if unknown := set(kinds) - set(ALL_KINDS):
        parser.error(f"no such fault: {', '.join(sorted(unknown))}")
    if args.etcd and not shutil.which(args.etcd):
        parser.error(f"--etcd: {args.etcd} is not a program")
    if args.etcd and set(named) & set(_ONLY_FOR_OURS):
        parser.error(f"etcd cannot have the faults {', '.join(_ONLY_FOR_OURS)}")
    if args.etcd:
        kinds = tuple(kind for kind in kinds if kind not in _ONLY_FOR_OURS)
    seed = args.seed if args.seed is not None else random.SystemRandom().randrange(1 << 30)
    with tempfile.TemporaryDirectory(prefix="minik8s-chaos-") as directory:
        file = args.history or Path(directory) / "history.jsonl"
        outcome = asyncio.run(
            run(
                Path(directory),
                file,
                seconds=args.seconds,
                seed=seed,
                kinds=kinds,
                calls_per_s=args.rate,
                through_client=args.client,
                etcd_program=args.etcd,
            )
        )
    if args.json:
        print(json.dumps(outcome.as_json()))
    else:
        report = outcome.report
        print(f"{report.calls} calls, {report.unknown} of unknown outcome; {report.episodes} episodes; "
              f"{report.watches} watches, {report.events} events; faults {outcome.faults.counts}")  # fmt: skip
        if outcome.faults.broken_transfers:
            print(f"during transfers: {dict(outcome.faults.broken_transfers)}")
        print(", ".join(f"{name} {value}" for name, value in outcome.as_json().items()))
    for violation in outcome.report.violations[:20]:
        print(violation, file=sys.stderr)
    return 0 if outcome.report.has_passed else 1


if __name__ == "__main__":
    sys.exit(main())
