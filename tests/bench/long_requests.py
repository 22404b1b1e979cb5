"""Three members with many keys: what the keys cost, and how long requests for all of them hold up another client.

scripts/bench store --large 1000000
"""

import asyncio
import multiprocessing
import statistics
import tempfile
import time
from collections.abc import Awaitable
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import grpc

from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.bench import large
from tests.bench.api import cpu_s
from tests.chaos.cluster import Cluster
from tests.waiting import until

_ALL = {"key": b"large/", "range_end": b"large0"}
# The list frees much memory. Seconds later, that can stall a virtual machine, which must not count against the hash.
_REQUESTS = {
    "hash": ("Maintenance/HashKV", rpc.HashKVRequest()),
    "list": ("KV/Range", rpc.RangeRequest(**_ALL)),
    "delete": ("KV/DeleteRange", rpc.DeleteRangeRequest(**_ALL)),
    "backup": ("Maintenance/Snapshot", rpc.SnapshotRequest()),  # The deletion is one revision with all keys.
}
_TIMEOUT_S = 120


async def measure(kind: str, etcd_program: str, keys: int) -> dict[str, float]:
    """The figures of one round. One member is down while the keys are written."""
    with tempfile.TemporaryDirectory(prefix="minik8s-bench-large-") as directory:
        async with Cluster(Path(directory), kind=kind, etcd_program=etcd_program) as cluster:
            await cluster.settled()
            leader = await cluster.leader()
            away = next(name for name in cluster.names if name != leader)
            await cluster.end(away)
            await large.fill(cluster, leader, keys)
            figures = {"memory_mb": large.memory_bytes(cluster.processes[leader].pid) / (1 << 20)}
            figures["catch_up_s"] = await _start_s(cluster, away)
            await cluster.end(away)
            figures["restart_s"] = await _start_s(cluster, away)
            figures["put_after_restart_ms"] = statistics.median(await _puts_ms(cluster, asyncio.sleep(1)))
            await until(lambda: _is_idle(cluster), "the end of the comparison of states", within_s=_TIMEOUT_S)
            figures["put_ms"] = statistics.median(await _puts_ms(cluster, asyncio.sleep(1)))
            term = await _term(cluster)
            figures |= await _measure_requests(cluster)
            figures["elections"] = await _term(cluster) - term
            return figures


async def _measure_requests(cluster: Cluster) -> dict[str, float]:
    figures, loop = {}, asyncio.get_running_loop()
    # In this process, a large response would hold up the client that measures.
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as process:
        for name, (method, request) in _REQUESTS.items():
            address = cluster.address[await cluster.leader()]
            call = loop.run_in_executor(process, _call_s, address, method, request.SerializeToString())
            figures[f"{name}_longest_put_ms"] = max(await _puts_ms(cluster, call))
            figures[f"{name}_s"] = call.result()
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
