"""When a member of the store is ready."""

import asyncio
import random

import msgspec

from minik8s.kit.time.clock import SystemClock
from minik8s.store import member
from minik8s.store.initial_cluster import parse_cluster
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.ports import free_port

PUTS = 396  # The member pauses just before the last put, whose commit is not in its log.


def test_restarted_member_is_not_ready_before_it_has_applied_its_log(tmp_path, monkeypatch):
    raft_config = member._raft_config
    monkeypatch.setattr(
        member, "_raft_config", lambda each: msgspec.structs.replace(raft_config(each), apply_slice_s=1e-4)
    )
    peer, clients = f"http://127.0.0.1:{free_port()}", [f"http://127.0.0.1:{free_port()}"]
    config = member.Config("a", tmp_path, parse_cluster(f"a={peer}", ""), clients, clients, peer, unsafe_no_fsync=True)

    async def revision_when_ready_then_put(puts):
        store = member.Member(config, clock=SystemClock(), rng=random.Random())
        running = asyncio.ensure_future(store.run())
        async with asyncio.timeout(60):
            while any(check() for check in store.checks().values()):
                await asyncio.sleep(0)
        revision = store.service.mvcc.revision
        for _ in range(puts):
            await store.service.put(rpc.PutRequest(key=b"key").SerializeToString())
        running.cancel()
        await asyncio.wait([running])
        return revision

    first = asyncio.run(revision_when_ready_then_put(PUTS))
    assert asyncio.run(revision_when_ready_then_put(0)) == first + PUTS
