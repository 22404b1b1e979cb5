"""The time of a put through `minik8s.store.client`, divided by that of one through bare grpcio. Both go to the leader.

The two take turns, so that a busy moment of the machine slows both.
"""

import statistics
import time
from collections.abc import Awaitable, Callable

import grpc

from minik8s.store.client import AsyncStoreClient, StoreClient
from minik8s.wire.etcd import rpc_pb2 as rpc

_KEY, _VALUE = b"bench/key", b"x" * 256
_PUT = ("/etcdserverpb.KV/Put", rpc.PutRequest.SerializeToString, rpc.PutResponse.FromString)
_OPTIONS = [("grpc.enable_http_proxy", 0)]


async def blocking_put_ratio(address: str, seconds: float) -> float:
    with grpc.insecure_channel(address, _OPTIONS) as channel, StoreClient(address) as client:
        put = channel.unary_unary(*_PUT)

        async def through_client() -> None:
            client.put(_KEY, _VALUE)

        async def bare() -> None:
            put(rpc.PutRequest(key=_KEY, value=_VALUE))

        return await _ratio_of_medians(through_client, bare, seconds)


async def asyncio_put_ratio(address: str, seconds: float) -> float:
    async with grpc.aio.insecure_channel(address, _OPTIONS) as channel, AsyncStoreClient(address) as client:
        put = channel.unary_unary(*_PUT)
        return await _ratio_of_medians(
            lambda: client.put(_KEY, _VALUE), lambda: put(rpc.PutRequest(key=_KEY, value=_VALUE)), seconds
        )


async def _ratio_of_medians(first: Callable[[], Awaitable], second: Callable[[], Awaitable], seconds: float) -> float:
    durations_s: dict[Callable[[], Awaitable], list[float]] = {first: [], second: []}
    end_s = time.monotonic() + seconds
    while time.monotonic() < end_s:
        for put in [first] * 20 + [second] * 20:
            begun_s = time.monotonic()
            await put()
            durations_s[put].append(time.monotonic() - begun_s)
    return statistics.median(durations_s[first]) / statistics.median(durations_s[second])
