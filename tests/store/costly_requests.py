"""Sends a store legal requests whose cost is far above their size, many at a time, and some without reading.

    python -m tests.store.costly_requests [--requests N] [--seed N] [--members N]

Each member has 1 GiB of address space and 1,024 descriptors. All must live, and keep each acknowledged write. Before
each burst, some of its calls are sent alone, to measure the CPU time that their member needs until it answers.
"""

import argparse
import asyncio
import random
import resource
import tempfile
from collections import Counter, defaultdict
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from google.protobuf.message import Message

from minik8s.kit.rpc import frames
from minik8s.store import write_ids
from minik8s.store.client import AsyncStoreClient, Compacted
from minik8s.wire.etcd import election_pb2, lock_pb2
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.bench.api import cpu_s
from tests.bench.large import peak_memory_bytes
from tests.chaos.cluster import Cluster
from tests.kit.rpc.peer import PING, Peer

_LEASE = 7
_LARGE_COUNT = 12
_SMALL_COUNT = 5000
_BURST = 500  # calls of one kind on one connection
_ALONE_MAX = 20  # of the calls of a burst
_READ_S = 0.3
_ANSWER_S = 120
_QUOTA = f"--quota-backend-bytes={128 << 20}"  # The default is more than a member's memory.
_RANGES = ((b"large/", b"large0"), (b"small/", b"small0"), (b"\0", b"\0"), (b"large/0", b""))
_Call = tuple[str, list[Message]]


class CostlyRequests:
    """Generates calls. None of them changes the keys that `fill` has written."""

    def __init__(self, rng: random.Random) -> None:
        self.rng = rng
        self.first_revision = 1  # of the history of the large values
        self.kinds = [
            self.range,
            self.txn,
            self.watch,
            self.backup,
            self.lease,
            self.maintenance,
            self.concurrency,
            self.write,
            self.administration,
        ]

    def _keys(self) -> dict[str, bytes]:
        key, end = self.rng.choice(_RANGES)
        return {"key": key, "range_end": end}

    def _read(self) -> rpc.RangeRequest:
        choice = self.rng.choice
        order = choice([{}, {}, {"sort_order": "DESCEND", "sort_target": choice(["VALUE", "MOD"])}])
        return rpc.RangeRequest(**self._keys(), **order, limit=choice([0, 0, 1]), keys_only=choice([False, True]))

    def _txn(self, count: int) -> rpc.TxnRequest:
        target = self.rng.choice([{"result": "GREATER"}, {"result": "NOT_EQUAL", "target": "VALUE", "value": b"x"}])
        compares = [rpc.Compare(**self._keys(), **target)] * self.rng.choice([0, 1, count])
        return rpc.TxnRequest(compare=compares, success=[{"request_range": self._read()}] * count)

    def range(self) -> _Call:
        return "etcdserverpb.KV/Range", [self._read()]

    def txn(self) -> _Call:
        nested = rpc.TxnRequest(success=[{"request_txn": self._txn(64)}] * 60)
        request = self.rng.choice([self._txn(2), self._txn(127), nested])
        if self.rng.random() < 0.5:
            request.success.add(request_put={"key": b"scratch", "prev_kv": True})
        return "etcdserverpb.KV/Txn", [request]

    def watch(self) -> _Call:
        start = self.first_revision + self.rng.randrange(2 * _LARGE_COUNT)
        create = rpc.WatchCreateRequest(**self._keys(), start_revision=start, prev_kv=True, fragment=bool(start % 2))
        return "etcdserverpb.Watch/Watch", [rpc.WatchRequest(create_request=create)] * self.rng.choice([1, 5])

    def backup(self) -> _Call:
        return "etcdserverpb.Maintenance/Snapshot", [rpc.SnapshotRequest()]

    def lease(self) -> _Call:
        return self.rng.choice([
            ("etcdserverpb.Lease/LeaseTimeToLive", [rpc.LeaseTimeToLiveRequest(ID=_LEASE, keys=True)]),
            ("etcdserverpb.Lease/LeaseKeepAlive", [rpc.LeaseKeepAliveRequest(ID=_LEASE)] * 100),
            ("etcdserverpb.Lease/LeaseLeases", [rpc.LeaseLeasesRequest()]),
        ])  # fmt: skip

    def maintenance(self) -> _Call:
        method = self.rng.choice(["Hash", "HashKV", "Status", "Defragment"])
        return f"etcdserverpb.Maintenance/{method}", [getattr(rpc, f"{method}Request")()]

    def concurrency(self) -> _Call:
        name = self.rng.choice([b"large", b"small"])
        return self.rng.choice([
            ("v3electionpb.Election/Leader", [election_pb2.LeaderRequest(name=name)]),
            ("v3electionpb.Election/Observe", [election_pb2.LeaderRequest(name=name)]),
            ("v3lockpb.Lock/Lock", [lock_pb2.LockRequest(name=name, lease=_LEASE + 1)]),
        ])  # fmt: skip

    def write(self) -> _Call:
        copy = {"key": b"copied/1", "ignore_value": True, "prev_kv": True, "lease": _LEASE}
        leader = election_pb2.LeaderKey(key=b"copied/1", rev=1)
        return self.rng.choice([
            ("etcdserverpb.KV/Put", [rpc.PutRequest(**copy)]),
            ("etcdserverpb.KV/Txn", [rpc.TxnRequest(success=[{"request_put": copy}, {"request_range": self._read()}])]),
            ("etcdserverpb.KV/DeleteRange", [rpc.DeleteRangeRequest(key=b"sc", range_end=b"sd", prev_kv=True)]),
            ("etcdserverpb.KV/Compact", [rpc.CompactionRequest(revision=1, physical=True)]),
            ("etcdserverpb.Lease/LeaseGrant", [rpc.LeaseGrantRequest(TTL=2)]),
            ("etcdserverpb.Lease/LeaseRevoke", [rpc.LeaseRevokeRequest(ID=_LEASE + 2)]),
            ("v3electionpb.Election/Proclaim", [election_pb2.ProclaimRequest(leader=leader)]),
            ("v3electionpb.Election/Resign", [election_pb2.ResignRequest(leader=leader)]),
            ("v3lockpb.Lock/Unlock", [lock_pb2.UnlockRequest(key=b"scratch")]),
        ])  # fmt: skip

    def administration(self) -> _Call:
        name = f"user{self.rng.randrange(10)}"
        return self.rng.choice([
            ("etcdserverpb.Auth/UserAdd", [rpc.AuthUserAddRequest(name=name, password="x")]),
            ("etcdserverpb.Auth/Authenticate", [rpc.AuthenticateRequest(name=name, password="y")]),
            ("etcdserverpb.Auth/UserList", [rpc.AuthUserListRequest()]),
            ("etcdserverpb.Auth/RoleAdd", [rpc.AuthRoleAddRequest(name=name)]),
            ("etcdserverpb.Cluster/MemberList", [rpc.MemberListRequest(linearizable=True)]),
            ("etcdserverpb.Maintenance/Alarm", [rpc.AlarmRequest()]),
            (write_ids.OPEN_PATH[1:], [rpc.StatusRequest()]),
        ])  # fmt: skip


@dataclass
class Costs:
    """What the calls of one kind have cost."""

    count: int = 0
    cpu_s: float = 0.0  # of all members
    statuses_alone: Counter[str] = field(default_factory=Counter)
    refusal_cpu_s_max: float = 0.0
    answer_cpu_s_max: float = 0.0
    peak_mib: int = 0  # of any member, up to the last burst of this kind


async def _write_large_values(client: AsyncStoreClient) -> int:
    """Write each large key twice, and return the first revision."""
    keys = [f"large/{number}" for number in range(_LARGE_COUNT)]
    return min([await client.put(key, bytes(1_400_000)) for key in 2 * keys])


async def fill(client: AsyncStoreClient) -> None:
    await _write_large_values(client)
    await client.put("copied/1", bytes(1_400_000))
    for lease_id in (_LEASE, _LEASE + 1):
        grant = rpc.LeaseGrantRequest(ID=lease_id, TTL=100_000)
        await client._connection.call("Lease/LeaseGrant", grant, rpc.LeaseGrantResponse)
    for first in range(0, _SMALL_COUNT, 100):
        puts = [{"request_put": {"key": b"small/%d" % (first + offset), "lease": _LEASE}} for offset in range(100)]
        await client._connection.call("KV/Txn", rpc.TxnRequest(success=puts), rpc.TxnResponse)


async def send_burst(port: int, calls: list[_Call]) -> Peer:
    """Send calls on a new connection, whose window never opens beyond the first 64 KiB."""
    peer = await Peer.connect(port)
    for number, (path, messages) in enumerate(calls):
        stream_id = 2 * number + 1
        fields = {":method": "POST", ":path": f"/{path}", "content-type": "application/grpc"}
        peer.send(frames.encode_frame(frames.HEADERS, frames.END_HEADERS, stream_id, peer.encoder.encode(fields)))
        data = b"".join(b"\0" + each.ByteSize().to_bytes(4, "big") + each.SerializeToString() for each in messages)
        for start in range(0, len(data), frames.FRAME_BYTES_MAX):
            peer.send(frames.encode_frame(frames.DATA, 0, stream_id, data[start : start + frames.FRAME_BYTES_MAX]))
        peer.send(frames.encode_frame(frames.DATA, frames.END_STREAM, stream_id, b""))
    await peer.writer.drain()
    return peer


async def _next_payload(peer: Peer, kind: int) -> bytes:
    async with asyncio.timeout(_ANSWER_S):
        while True:
            with suppress(TimeoutError):
                return (await peer.read(kind)).payload


async def _measure_alone(port: int, pid: int, calls: list[_Call], costs: Costs) -> None:
    """Send each call alone, and record the CPU time until its response begins, or until it is refused."""
    for call in calls:
        before_s = cpu_s(pid)
        peer = await send_burst(port, [call])
        status = dict(peer.decoder.decode(await _next_payload(peer, frames.HEADERS))).get("grpc-status", "0")
        used_s = round(cpu_s(pid) - before_s, 2)
        peer.writer.transport.abort()
        costs.statuses_alone[status] += 1
        if status == "0":
            costs.answer_cpu_s_max = max(costs.answer_cpu_s_max, used_s)
        else:
            costs.refusal_cpu_s_max = max(costs.refusal_cpu_s_max, used_s)


async def _make_room(client: AsyncStoreClient) -> int:
    """Recover from the writes in flight, which may reach the quota. Returns the first revision of the new history."""
    call = client._connection.call  # It repeats a call that the busy store has not answered in time.
    barrier = await call("KV/DeleteRange", rpc.DeleteRangeRequest(key=b"none"), rpc.DeleteRangeResponse)
    with suppress(Compacted):  # An earlier attempt has succeeded.
        await call("KV/Compact", rpc.CompactionRequest(revision=barrier.header.revision), rpc.CompactionResponse)
    for alarm in (await call("Maintenance/Alarm", rpc.AlarmRequest(), rpc.AlarmResponse)).alarms:
        disarm = rpc.AlarmRequest(action="DEACTIVATE", memberID=alarm.memberID, alarm=alarm.alarm)
        await call("Maintenance/Alarm", disarm, rpc.AlarmResponse)
    return await _write_large_values(client)


async def run(
    directory: Path, *, request_count: int, seed: int, burst: int = _BURST, member_count: int = 1
) -> dict[str, Costs]:
    """Return the costs of each kind of call. Raises AssertionError."""
    generator = CostlyRequests(random.Random(seed))
    costs_by_kind = defaultdict[str, Costs](Costs)
    written = {}
    async with Cluster(directory, size=member_count, flags=(_QUOTA,)) as cluster:
        pids = {name: process.pid for name, process in cluster.processes.items()}
        for pid in pids.values():
            resource.prlimit(pid, resource.RLIMIT_AS, (1 << 30, 1 << 30))
            resource.prlimit(pid, resource.RLIMIT_NOFILE, (1024, 1024))
        await cluster.settled()
        addresses = list(cluster.address.values())
        async with AsyncStoreClient(addresses, timeout_s=_ANSWER_S, attempt_timeout_s=30) as client:
            await fill(client)
            for number in range(request_count // burst):
                kind = generator.kinds[number % len(generator.kinds)]
                name = generator.rng.choice(cluster.names)
                port = int(cluster.address[name].rpartition(":")[2])
                costs = costs_by_kind[kind.__name__]
                before_s = sum(map(cpu_s, pids.values()))
                calls = [kind() for _ in range(burst)]
                alone = [call for call in calls[: min(_ALONE_MAX, burst // 20)] if not call[0].endswith("/Lock")]
                await _measure_alone(port, pids[name], alone, costs)

                peer = await send_burst(port, calls)
                peer.send(PING)
                await _next_payload(peer, frames.PING)  # The member has read all calls.
                await asyncio.sleep(_READ_S)
                if kind == generator.write:
                    generator.first_revision = await _make_room(client)
                written[b"written/%d" % number] = await client.put(f"written/{number}", "")
                peer.writer.transport.abort()

                _check_members(cluster)
                costs.count += burst
                costs.cpu_s += sum(map(cpu_s, pids.values())) - before_s
                costs.peak_mib = max(map(peak_memory_bytes, pids.values())) >> 20
                print(f"{(number + 1) * burst} requests; {kind.__name__}: {costs}", flush=True)
                if kind == generator.kinds[-1]:
                    await _check_writes(cluster, written)
        await _check_writes(cluster, written)
    return costs_by_kind


async def _check_writes(cluster: Cluster, written: dict[bytes, int]) -> None:
    for address in cluster.address.values():
        async with AsyncStoreClient(address, timeout_s=_ANSWER_S, attempt_timeout_s=30) as client:
            assert {kv.key: kv.mod_revision for kv in await client.range(prefix="written/")} == written
    _check_members(cluster)


def _check_members(cluster: Cluster) -> None:
    for name in cluster.names:
        log = (cluster.directory / f"{name}.log").read_text()
        assert cluster.is_running(name) and "MemoryError" not in log, f"{name}: {log[-2000:]}"


def main() -> int:
    """Exit code 0 if each refusal took less than a second of CPU time."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--requests", type=int, default=100_000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--members", type=int, default=1)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        work = run(Path(folder), request_count=options.requests, seed=options.seed, member_count=options.members)
        costs_by_kind = asyncio.run(work)
    return int(any(costs.refusal_cpu_s_max >= 1 for costs in costs_by_kind.values()))


if __name__ == "__main__":
    raise SystemExit(main())
