"""Three members with many keys: what the keys cost, and how long requests for all of them hold up another client.

One member is down while the keys are written. catch_up is its next start, and restart the one directly after that.
replay is the restart of the other follower, which has more log after its snapshot.

scripts/bench store --large 1000000
scripts/bench store --large 200000 --fill random-puts --only restart,hash --baseline /tmp/last-release/src
scripts/bench store --large 1000000 --rounds 5 --keep-filled /tmp/filled

With --keep-filled, the keys are written once, and each round begins with a copy of the stopped members. With
--rounds 0, the command only writes them.
"""

import asyncio
import json
import multiprocessing
import os
import shutil
import statistics
import tempfile
import time
from collections.abc import Awaitable, Collection
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path

import grpc

from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.bench import large
from tests.bench.api import cpu_s
from tests.chaos.cluster import Cluster
from tests.helpers.waiting import until

_ALL = {"key": b"large/", "range_end": b"large0"}
# The list frees much memory. Seconds later, that can stall a virtual machine, which must not count against the hash.
_REQUESTS = {
    "hash": ("Maintenance/HashKV", rpc.HashKVRequest()),
    "list": ("KV/Range", rpc.RangeRequest(**_ALL)),
    "delete": ("KV/DeleteRange", rpc.DeleteRangeRequest(**_ALL)),
    "backup": ("Maintenance/Snapshot", rpc.SnapshotRequest()),  # The deletion is one revision with all keys.
}
_TIMEOUT_S = 120
ROWS = ("catch_up", "restart", "replay", *_REQUESTS)
_ADDRESSES_FILE = "addresses.json"
FILLS = {"transactions": large.fill, "random-puts": large.fill_by_random_puts}


async def keep_filled(kind: str, etcd_program: str, keys: int, *, fill: str, folder: Path) -> Path:
    """Return a folder in `folder` with stopped members, of which the last lacks the keys. Creates it if necessary."""
    directory = folder / f"{kind}-{keys}-{fill}"
    if not (directory / _ADDRESSES_FILE).exists():
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)
        async with Cluster(directory, kind=kind, etcd_program=etcd_program) as cluster:
            await cluster.settled()
            await cluster.end(cluster.names[-1])
            leader = await until(partial(_writable_leader, cluster), "a leader", within_s=_TIMEOUT_S)
            await FILLS[fill](cluster, leader, keys)
            await until(lambda: _is_idle(cluster), "the end of snapshots", within_s=_TIMEOUT_S)
        (directory / _ADDRESSES_FILE).write_text(json.dumps([cluster.address, cluster.peer_address]))
    return directory


async def measure(
    kind: str,
    etcd_program: str,
    keys: int,
    *,
    rows: Collection[str],
    fill: str,
    source: str | None,
    filled: Path | None = None,
) -> dict[str, float]:
    """The figures of one round. `source` is the folder src of another version of minik8s, `filled` of `keep_filled`."""
    with tempfile.TemporaryDirectory(prefix="minik8s-bench-large-") as directory:
        cluster = Cluster(Path(directory), kind=kind, etcd_program=etcd_program)
        if source:
            cluster.environment = {**os.environ, "PYTHONPATH": source}
        if filled:
            _copy_members(filled, cluster)
        async with cluster:
            away, figures = await (_wait_for_copy(cluster) if filled else _measure_fill(cluster, keys, fill))
            first_term = (await cluster.status(await cluster.leader(), _TIMEOUT_S)).raftTerm
            figures |= await _measure_starts(cluster, away, rows)
            await until(lambda: _is_idle(cluster), "the end of the comparison of states", within_s=_TIMEOUT_S)
            figures["put_ms"] = statistics.median(await _puts_ms(cluster, asyncio.sleep(1)))
            term = await _term(cluster)
            figures |= await _measure_requests(cluster, rows)
            figures["elections_before_requests"] = term - first_term
            figures["elections"] = await _term(cluster) - term
            leader = cluster.processes[await cluster.leader()]
            figures["peak_memory_mb"] = large.peak_memory_bytes(leader.pid) / (1 << 20)
            return figures


def _copy_members(filled: Path, cluster: Cluster) -> None:
    for name in cluster.names:
        shutil.copytree(filled / name, cluster.directory / name)
    os.sync()
    cluster.address, cluster.peer_address = json.loads((filled / _ADDRESSES_FILE).read_text())
    cluster.advertised_peer_address = cluster.peer_address


async def _wait_for_copy(cluster: Cluster) -> tuple[str, dict[str, float]]:
    away = cluster.names[-1]
    await cluster.end(away)  # It has only just been started, and the others need seconds to load their keys.
    leader = await until(partial(_writable_leader, cluster), "a leader", within_s=_TIMEOUT_S)
    await until(lambda: _is_idle(cluster), "the end of the start", within_s=_TIMEOUT_S)
    return away, {"memory_mb": large.memory_bytes(cluster.processes[leader].pid) / (1 << 20)}


async def _writable_leader(cluster: Cluster) -> str | None:
    leader = await cluster.find_leader()
    return leader if leader and await _put(cluster, leader) else None


async def _measure_fill(cluster: Cluster, keys: int, fill: str) -> tuple[str, dict[str, float]]:
    """Stop a follower, and write the keys. Returns that member, too."""
    await cluster.settled()
    leader = await cluster.leader()
    pid = cluster.processes[leader].pid
    away = next(name for name in cluster.names if name != leader)
    await cluster.end(away)
    before_s = cpu_s(pid)
    await FILLS[fill](cluster, leader, keys)
    return away, {"fill_cpu_s": cpu_s(pid) - before_s, "memory_mb": large.memory_bytes(pid) / (1 << 20)}


async def _measure_starts(cluster: Cluster, away: str, rows: Collection[str]) -> dict[str, float]:
    [follower] = set(cluster.names) - {away, await cluster.leader()}
    figures = {"catch_up_s": await _start_s(cluster, away)}
    figures["catch_up_cpu_s"] = cpu_s(cluster.processes[away].pid)
    for row, name in (("restart", away), ("replay", follower)):
        if row in rows:
            await cluster.end(name)
            figures[f"{row}_s"] = await _start_s(cluster, name)
            figures[f"{row}_cpu_s"] = cpu_s(cluster.processes[name].pid)
            figures[f"put_after_{row}_ms"] = statistics.median(await _puts_ms(cluster, asyncio.sleep(1)))
    return figures


async def _measure_requests(cluster: Cluster, rows: Collection[str]) -> dict[str, float]:
    if "backup" in rows:
        rows = [*rows, "delete"]
    figures, loop = {}, asyncio.get_running_loop()
    # In this process, a large response would hold up the client that measures.
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as process:
        for name, (method, request) in _REQUESTS.items():
            if name not in rows:
                continue
            leader = await cluster.leader()
            address = cluster.address[leader]
            before_s = cpu_s(cluster.processes[leader].pid)
            call = loop.run_in_executor(process, _call_s, address, method, request.SerializeToString())
            figures[f"{name}_longest_put_ms"] = max(await _puts_ms(cluster, call))
            figures[f"{name}_s"] = call.result()
            figures[f"{name}_cpu_s"] = cpu_s(cluster.processes[leader].pid) - before_s
    return figures


def _call_s(address: str, method: str, request: bytes) -> float:
    with grpc.insecure_channel(address, [("grpc.max_receive_message_length", -1)]) as channel:
        begun_s = time.monotonic()
        try:
            for _ in channel.unary_stream(f"/etcdserverpb.{method}")(request, timeout=_TIMEOUT_S):
                pass
        except grpc.RpcError as error:
            if "request timed out" not in error.details():
                raise RuntimeError(error.details()) from None
            return float("inf")
        return time.monotonic() - begun_s


async def _puts_ms(cluster: Cluster, meanwhile: Awaitable[object]) -> list[float]:
    """The times until single puts at the leader have succeeded."""
    leader, work, durations_ms = await cluster.leader(), asyncio.ensure_future(meanwhile), []
    while not work.done() or not durations_ms:
        begun_s = time.monotonic()
        await until(lambda: _put(cluster, leader), "a put", within_s=_TIMEOUT_S)
        durations_ms.append((time.monotonic() - begun_s) * 1000)
        await asyncio.sleep(0.01)
    return durations_ms


async def _put(cluster: Cluster, name: str) -> bool:
    try:
        await cluster.call(name, "KV/Put", rpc.PutRequest(key=b"small"), rpc.PutResponse)
    except grpc.aio.AioRpcError:
        return False
    return True


async def _is_idle(cluster: Cluster) -> bool:
    """Whether all members together use less than a tenth of a core."""
    pids = [process.pid for process in cluster.processes.values()]
    before_s = sum(map(cpu_s, pids))
    await asyncio.sleep(0.5)
    return sum(map(cpu_s, pids)) - before_s < 0.05


async def _start_s(cluster: Cluster, name: str) -> float:
    begun_s = time.monotonic()
    await cluster.start(name)
    await cluster.settled()
    return time.monotonic() - begun_s


async def _term(cluster: Cluster) -> int:
    await cluster.settled()
    return int((await cluster.status(await cluster.leader(), _TIMEOUT_S)).raftTerm)
