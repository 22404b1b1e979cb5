"""Sessions of one member, for the tests of what waits in line."""

import asyncio
import random
from contextlib import asynccontextmanager

from minik8s.kit.time.clock import Clock, SystemClock
from minik8s.store.consensus import SingleMemberConsensus
from minik8s.store.services.service import KvWatchLeaseService, ServiceConfig
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.wire.etcd import rpc_pb2 as rpc


def service(clock: Clock | None = None, **limits: int) -> KvWatchLeaseService:
    machine, config = StoreStateMachine(), ServiceConfig(1, 1, **limits)
    return KvWatchLeaseService(
        config, machine, SingleMemberConsensus(machine), clock=clock or SystemClock(), rng=random.Random(1)
    )


@asynccontextmanager
async def leased(store: KvWatchLeaseService, *leases: int):
    for lease in leases:
        await store.lease_grant(rpc.LeaseGrantRequest(ID=lease, TTL=60))
    async with asyncio.timeout(120):
        yield
