"""What a request costs the members of a store in CPU time, and what sessions cost a member in memory.

The clusters that are compared run side by side, and get their load in short turns, so that a busy moment of the machine
slows all of them. The load comes from grpcio, and goes to the leader. A row's number is that of its clients, and a row
that ends in _id has write ids. watched_put has one client and ten watchers.
"""

import asyncio
import itertools
import os
import random
import shutil
import statistics
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterable
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

from minik8s.kit.rpc.channel import Channel
from minik8s.store import write_ids
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.bench.large import memory_bytes
from tests.chaos.cluster import Cluster

_PUT = rpc.PutRequest(key=b"bench/key", value=b"x" * 256)
_TXN = rpc.TxnRequest(compare=[{"key": _PUT.key, "result": "GREATER"}], success=[{"request_put": _PUT}])
ROWS = {
    "put_1": ("Put", _PUT, 1),
    "put_100": ("Put", _PUT, 100),
    "txn_100": ("Txn", _TXN, 100),
    "range_100": ("Range", rpc.RangeRequest(key=_PUT.key), 100),
    "serializable_100": ("Range", rpc.RangeRequest(key=_PUT.key, serializable=True), 100),
    "watched_put": ("Put", rpc.PutRequest(key=b"watched", value=_PUT.value), 1),
}
ROWS_WITH_IDS = ("put_1", "put_100", "txn_100")
_WATCHERS = 10
_TURN_S = 0.1
_WRITES_PER_SESSION = 100
_CLIENTS = 100

Costs = dict[str, dict[str, dict[str, float]]]
"""By store and row: the medians of `members_us` and `leader_us`."""


class _Load:
    """Sends the requests of the rows to one cluster."""

    def __init__(self, cluster: Cluster, leader: str) -> None:
        self._cluster, self._leader = cluster, leader
        self._channel = cluster.channel(leader)
        self._numbers = itertools.count(1)
        self._sessions: list[int] = []

    async def open_sessions(self) -> None:
        responses = [await self._channel.unary_unary(write_ids.OPEN_PATH)(b"") for _ in range(_CLIENTS)]
        self._sessions = [rpc.LeaseGrantResponse.FromString(response).ID for response in responses]

    async def watch(self) -> None:
        request = rpc.WatchRequest(create_request={"key": b"watched"}).SerializeToString()
        async with self._cluster.new_channel(self._leader) as channel:
            async for _ in channel.stream_stream("/etcdserverpb.Watch/Watch")(iter([request])):
                pass

    async def turn(self, row: str, seconds: float) -> dict[str, float]:
        method, request, clients = ROWS[row.removesuffix("_id")]
        call, data = self._channel.unary_unary(f"/etcdserverpb.KV/{method}"), request.SerializeToString()

        async def client(index: int) -> int:
            count = 0
            while not count or time.monotonic() < end_s:
                write_id = f"{self._sessions[index]}-{next(self._numbers)}" if row.endswith("_id") else ""
                await call(data, metadata=((write_ids.METADATA_KEY, write_id),) if write_id else ())
                count += 1
            return count

        before, end_s = self._cpu_s(), time.monotonic() + seconds
        count = sum(await asyncio.gather(*map(client, range(clients))))
        used_us = {name: (cpu_s - before[name]) * 1e6 / count for name, cpu_s in self._cpu_s().items()}
        return {"members_us": sum(used_us.values()), "leader_us": used_us[self._leader]}

    def _cpu_s(self) -> dict[str, float]:
        """Read each process's CPU clock, whose id is what clock_getcpuclockid(3) returns."""
        return {name: time.clock_gettime(~process.pid << 3 | 2) for name, process in self._cluster.processes.items()}


async def measure(
    rounds: int, seconds: float, etcd_program: str, baseline: str | None, rows: Iterable[str] = ROWS
) -> Costs:
    """Each round has fresh clusters. `baseline` is the folder src of another version."""
    stores = ["minik8s", *["baseline"] * bool(baseline), *["etcd"] * bool(shutil.which(etcd_program))]
    turns: dict[tuple[str, str], list[dict[str, float]]] = defaultdict(list)
    shuffle = random.Random(1).shuffle
    for _ in range(rounds):
        async with AsyncExitStack() as stack:
            loads = {store: await _start(stack, store, etcd_program, baseline) for store in stores}
            for row in rows:
                order = [(store, row) for store in stores] + [("minik8s", f"{row}_id")] * (row in ROWS_WITH_IDS)
                for _ in range(max(1, round(seconds / _TURN_S))):
                    shuffle(order)
                    for store, name in order:
                        turns[store, name].append(await loads[store].turn(name, min(seconds, _TURN_S)))
    costs: Costs = {store: {} for store in stores}
    for (store, row), samples in turns.items():
        costs[store][row] = {name: round(statistics.median(each[name] for each in samples), 1) for name in samples[0]}
    return costs


async def _start(stack: AsyncExitStack, store: str, etcd_program: str, baseline: str | None) -> _Load:
    directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix=f"minik8s-bench-{store}-")))
    cluster = Cluster(directory, kind="etcd" if store == "etcd" else "minik8s", etcd_program=etcd_program)
    if store == "baseline":
        cluster.environment = {**os.environ, "PYTHONPATH": str(baseline)}
    await stack.enter_async_context(cluster)
    await cluster.settled()
    load = _Load(cluster, await cluster.leader())
    if store == "minik8s":
        await load.open_sessions()
    for _ in range(_WATCHERS):
        stack.callback(asyncio.create_task(load.watch()).cancel)
    return load


def table(costs: Costs) -> str:
    """Microseconds of all members and of the leader, and our figures divided by those of the others."""
    lines = []
    for row, ours in sorted(costs["minik8s"].items()):
        others = {store: rows[row] for store, rows in costs.items() if store != "minik8s" and row in rows}
        if row.endswith("_id"):
            others = {"no id": costs["minik8s"][row.removesuffix("_id")]}
        ratios = [
            f"  to {name} " + " ".join(f"{ours[of] / them[of]:.2f}" for of in ours) for name, them in others.items()
        ]
        lines.append(
            f"{row:12} members {ours['members_us']:6.0f} µs  leader {ours['leader_us']:6.0f} µs{''.join(ratios)}"
        )
    return "\n".join(lines)


async def session_memory(count: int) -> dict[str, Any]:
    """One member's memory after writes without ids, and after as many more with ids. The history is compacted as it
    grows, so the difference is that of the sessions, and of a log that had not reached its limit."""
    with tempfile.TemporaryDirectory(prefix="minik8s-bench-") as directory:
        async with Cluster(Path(directory), size=1) as cluster:
            name = await cluster.leader()
            channel, data = Channel(cluster.address[name]), rpc.PutRequest(key=_PUT.key).SerializeToString()

            async def write(session: int, number: int) -> None:
                metadata = [(write_ids.METADATA_KEY, f"{session}-{number}")] * bool(session)
                response = await channel.call("/etcdserverpb.KV/Put", data, timeout_s=None, metadata=metadata)
                if not (revision := rpc.PutResponse.FromString(response).header.revision) % 10_000:
                    await cluster.call(
                        name, "KV/Compact", rpc.CompactionRequest(revision=revision), rpc.CompactionResponse
                    )

            async def use(sessions: list[int], writes: int) -> None:
                for number, session in itertools.product(range(1, writes + 1), sessions):
                    await write(session, number)

            async def open_session() -> int:
                return rpc.LeaseGrantResponse.FromString(
                    await channel.call(write_ids.OPEN_PATH, b"", timeout_s=None)
                ).ID

            async def memory_mib_after(sessions: list[int], writes: int) -> float:
                await asyncio.gather(*(use(sessions[first::_CLIENTS], writes) for first in range(_CLIENTS)))
                return round(memory_bytes(cluster.processes[name].pid) / (1 << 20), 1)

            before_mib = await memory_mib_after([0] * count, _WRITES_PER_SESSION)
            after_mib = await memory_mib_after([await open_session() for _ in range(count)], _WRITES_PER_SESSION)
            await channel.close()
    return {"writes": count * _WRITES_PER_SESSION, "before_mib": before_mib, "after_mib": after_mib}
