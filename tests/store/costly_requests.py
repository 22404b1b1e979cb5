"""Sends a member legal requests whose cost is far above their size, many at a time, and some without reading.

    python -m tests.store.costly_requests [--requests N] [--seed N]

The member has 1 GiB of address space and 1,024 descriptors. It must live, and keep each write that it has acknowledged.
"""

import argparse
import asyncio
import random
import sys
import tempfile
from collections import Counter
from contextlib import suppress
from pathlib import Path

from google.protobuf.message import Message

from minik8s.kit.rpc import frames
from minik8s.store.client import AsyncStoreClient, StoreError
from minik8s.wire.etcd import election_pb2, lock_pb2
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.helpers.ports import free_port
from tests.kit.rpc.peer import Peer

_LEASE = 7
_LARGE_COUNT = 12
_SMALL_COUNT = 5000
_BURST = 500  # calls of one kind on one connection
_READ_S = 0.3
_RANGES = ((b"large/", b"large0"), (b"small/", b"small0"), (b"\0", b"\0"), (b"large/0", b""))
_Call = tuple[str, list[Message]]


class CostlyRequests:
    """Generates calls. None of them changes the keys that `fill` has written."""

    def __init__(self, rng: random.Random) -> None:
        self._rng = rng
        self.kinds = [self.range, self.txn, self.watch, self.backup, self.lease, self.maintenance, self.concurrency]

    def _keys(self) -> dict[str, bytes]:
        key, end = self._rng.choice(_RANGES)
        return {"key": key, "range_end": end}

    def _read(self) -> rpc.RangeRequest:
        choice = self._rng.choice
        order = choice([{}, {}, {"sort_order": "DESCEND", "sort_target": choice(["VALUE", "MOD"])}])
        return rpc.RangeRequest(**self._keys(), **order, limit=choice([0, 0, 1]), keys_only=choice([False, True]))

    def _txn(self, count: int) -> rpc.TxnRequest:
        compares = [rpc.Compare(**self._keys(), result="GREATER")] * self._rng.choice([0, 1, count])
        return rpc.TxnRequest(compare=compares, success=[{"request_range": self._read()}] * count)

    def range(self) -> _Call:
        return "etcdserverpb.KV/Range", [self._read()]

    def txn(self) -> _Call:
        nested = rpc.TxnRequest(success=[{"request_txn": self._txn(64)}] * 60)
        request = self._rng.choice([self._txn(2), self._txn(127), nested])
        if self._rng.random() < 0.5:
            request.success.add(request_put={"key": b"scratch", "prev_kv": True})
        return "etcdserverpb.KV/Txn", [request]

    def watch(self) -> _Call:
        start = self._rng.randint(1, 2 * _LARGE_COUNT)
        create = rpc.WatchCreateRequest(**self._keys(), start_revision=start, prev_kv=True, fragment=bool(start % 2))
        return "etcdserverpb.Watch/Watch", [rpc.WatchRequest(create_request=create)] * self._rng.choice([1, 5])

    def backup(self) -> _Call:
        return "etcdserverpb.Maintenance/Snapshot", [rpc.SnapshotRequest()]

    def lease(self) -> _Call:
        return self._rng.choice([
            ("etcdserverpb.Lease/LeaseTimeToLive", [rpc.LeaseTimeToLiveRequest(ID=_LEASE, keys=True)]),
            ("etcdserverpb.Lease/LeaseKeepAlive", [rpc.LeaseKeepAliveRequest(ID=_LEASE)] * 100),
            ("etcdserverpb.Lease/LeaseLeases", [rpc.LeaseLeasesRequest()]),
        ])  # fmt: skip

    def maintenance(self) -> _Call:
        method = self._rng.choice(["Hash", "HashKV", "Status", "Defragment"])
        return f"etcdserverpb.Maintenance/{method}", [getattr(rpc, f"{method}Request")()]

    def concurrency(self) -> _Call:
        name = self._rng.choice([b"large", b"small"])
        return self._rng.choice([
            ("v3electionpb.Election/Leader", [election_pb2.LeaderRequest(name=name)]),
            ("v3electionpb.Election/Observe", [election_pb2.LeaderRequest(name=name)]),
            ("v3lockpb.Lock/Lock", [lock_pb2.LockRequest(name=name, lease=_LEASE + 1)]),
        ])  # fmt: skip


async def fill(client: AsyncStoreClient) -> None:
    for number in range(2 * _LARGE_COUNT):
        await client.put(f"large/{number % _LARGE_COUNT}", bytes(1_400_000))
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


async def run(directory: Path, *, request_count: int, seed: int, burst: int = _BURST) -> Counter[str]:
    """Return by how many MiB each kind of call has raised the member's peak memory. Raises AssertionError."""
    port = free_port()
    flags = [f"--listen-client-urls=http://127.0.0.1:{port}", f"--listen-peer-urls=http://127.0.0.1:{free_port()}"]
    program = ["prlimit", f"--as={1 << 30}", "--nofile=1024", Path(sys.executable).with_name("minik8s"), "store"]
    with (directory / "log").open("wb") as log:
        member = await asyncio.create_subprocess_exec(*program, *flags, cwd=directory, stdout=log, stderr=log)
    generator = CostlyRequests(random.Random(seed))
    peaks = Counter[str]()
    written = {}
    try:
        async with AsyncStoreClient(f"127.0.0.1:{port}", timeout_s=120, attempt_timeout_s=30) as client:
            await fill(client)
            for number in range(request_count // burst):
                kind = generator.kinds[number % len(generator.kinds)]
                peer = await send_burst(port, [kind() for _ in range(burst)])
                await asyncio.sleep(_READ_S)
                with suppress(StoreError):
                    written[b"written/%d" % number] = await client.put(f"written/{number}", "")
                peer.writer.transport.abort()
                text = (directory / "log").read_text()
                assert member.returncode is None and "MemoryError" not in text, f"{kind.__name__}: {text[-2000:]}"
                status = Path(f"/proc/{member.pid}/status").read_text()
                peaks[kind.__name__] += (int(status.split("VmHWM:")[1].split()[0]) >> 10) - peaks.total()
            assert {kv.key: kv.mod_revision for kv in await client.range(prefix="written/")} == written
            assert len(written) == request_count // burst
    finally:
        with suppress(ProcessLookupError):
            member.kill()
        await member.wait()
    return peaks


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--requests", type=int, default=100_000)
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        print("MiB:", dict(asyncio.run(run(Path(folder), request_count=arguments.requests, seed=arguments.seed))))
