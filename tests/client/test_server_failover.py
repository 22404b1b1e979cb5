"""When a client leaves an API server, and when it returns; in virtual time."""

import asyncio
import contextlib
import math
import random

import pytest

from minik8s.client.server_failover import ServerFailover
from minik8s.kit.rpc.status import RpcError, StatusCode
from minik8s.wire.grpc.health_pb2 import HealthCheckResponse
from tests.helpers.waiting import until
from tests.sim.control.steered import in_virtual_time

SERVING = HealthCheckResponse(status="SERVING").SerializeToString()
NOT_SERVING = HealthCheckResponse(status="NOT_SERVING").SerializeToString()


class Server:
    """The channel to an API server, whose checks take `check_s`. It is also the call that carries its reports."""

    def __init__(self, address: str) -> None:
        self.address, self.is_ready, self.closes = address, True, 0
        self.check_s = 0.01
        self.checks = 0
        self.refusal: StatusCode | None = None
        self.reports: asyncio.Queue[bytes] = asyncio.Queue()
        self.reports.put_nowait(SERVING)

    async def call(self, path, message, *, timeout_s):
        self.checks += 1
        if self.refusal:
            raise RpcError(self.refusal, "")
        loop = asyncio.get_running_loop()
        started_s = loop.time()
        await until(lambda: loop.time() - started_s >= self.check_s, within_s=1000)
        return SERVING

    async def stream(self, path):
        return self

    async def write(self, message):
        pass

    async def __aiter__(self):
        while True:
            yield await self.reports.get()

    def half_close(self):
        pass

    def cancel(self):
        pass

    async def close(self):
        self.closes += 1


@contextlib.asynccontextmanager
async def two_servers():
    """Yields the servers a and b, and a function that returns the addresses of those that are left."""
    a, b = Server("a"), Server("b")
    failover = ServerFailover([a, b], patience_s=0.5)
    failover.start()
    await asyncio.sleep(1)
    try:
        yield a, b, lambda: [each.address for each in (a, b) if failover.standings[each].is_left]
    finally:
        await failover.close()


@pytest.mark.parametrize("check_s", [math.inf, 2.0], ids=["cut off", "slow"])
@in_virtual_time
async def test_server_that_cannot_serve_is_left_once_and_used_again_when_it_can(check_s):
    async with two_servers() as (a, _, left):
        a.check_s = check_s
        a.reports.put_nowait(NOT_SERVING)
        await asyncio.sleep(0.6)
        for _ in range(60):
            assert (left(), a.closes) == (["a"], 1)
            await asyncio.sleep(1)
        a.check_s = 0.01
        await asyncio.sleep(2)
        assert (left(), a.closes) == ([], 1)


@pytest.mark.parametrize(
    ("a_s", "b_s"), [(3.3, 3.0), (math.inf, math.inf)], ids=["busy machine", "store without a majority"]
)
@in_virtual_time
async def test_no_server_is_left_for_a_slowness_that_all_share(a_s, b_s):
    async with two_servers() as (a, b, left):
        a.check_s, b.check_s = a_s, b_s
        for _ in range(30):
            a.reports.put_nowait(NOT_SERVING)
            b.reports.put_nowait(NOT_SERVING)
            await asyncio.sleep(1)
        a.check_s = b.check_s = 0.01
        await asyncio.sleep(5)
        assert (left(), a.closes, b.closes) == ([], 0, 0)


@in_virtual_time
async def test_no_server_is_left_on_a_starved_machine_whose_checks_take_very_different_times():
    async with two_servers() as (a, b, _):
        rng = random.Random(1)
        for _ in range(100):
            for server in (a, b):
                server.check_s = rng.uniform(0.3, 2.5)
                server.reports.put_nowait(NOT_SERVING)
            await asyncio.sleep(3)
        assert (a.closes, b.closes) == (0, 0)


@in_virtual_time
async def test_checks_become_rare_while_all_servers_are_slow_and_a_later_failure_is_noticed_at_once():
    async with two_servers() as (a, b, left):
        a.check_s = b.check_s = 0.5
        for _ in range(60):
            a.reports.put_nowait(NOT_SERVING)
            await asyncio.sleep(1)
        assert a.checks <= 10
        a.check_s = b.check_s = 0.01
        await asyncio.sleep(9)
        a.check_s = math.inf
        a.reports.put_nowait(NOT_SERVING)
        await asyncio.sleep(0.6)
        assert left() == ["a"]


@in_virtual_time
async def test_one_slow_check_of_the_healthy_server_delays_a_failover_only_by_its_own_time():
    async with two_servers() as (a, b, left):
        a.check_s = math.inf
        a.reports.put_nowait(NOT_SERVING)
        await asyncio.sleep(0.15)
        b.check_s = 0.55
        await asyncio.sleep(0.65)
        b.check_s = 0.01
        await asyncio.sleep(0.4)
        assert left() == ["a"]


@in_virtual_time
async def test_server_is_left_although_the_one_that_it_is_compared_with_fails_meanwhile():
    a, b, c = servers = [Server(address) for address in "abc"]
    failover = ServerFailover(servers, patience_s=0.5)
    failover.start()
    await asyncio.sleep(1)
    a.check_s, c.check_s = math.inf, 0.1
    a.reports.put_nowait(NOT_SERVING)
    await asyncio.sleep(0.2)
    b.check_s = math.inf
    await asyncio.sleep(12)
    await failover.close()
    assert (a.closes, c.closes) == (1, 0)


@in_virtual_time
async def test_twentieth_short_fault_of_a_server_is_noticed_as_soon_as_the_first():
    async with two_servers() as (a, _, left):
        for _ in range(20):
            a.check_s = math.inf
            a.reports.put_nowait(NOT_SERVING)
            await asyncio.sleep(0.6)
            assert left() == ["a"]
            a.check_s = 0.01
            await asyncio.sleep(2)
        assert a.closes == 20


@in_virtual_time
async def test_slow_server_is_used_again_when_the_other_one_fails():
    async with two_servers() as (a, b, left):
        a.check_s = 1.0
        a.reports.put_nowait(NOT_SERVING)
        await asyncio.sleep(5)
        b.check_s = math.inf
        b.reports.put_nowait(NOT_SERVING)
        await asyncio.sleep(2)
        assert "a" not in left()
        await asyncio.sleep(10)
        assert left() == ["b"]


@in_virtual_time
async def test_server_that_shuts_down_keeps_its_running_calls():
    async with two_servers() as (a, _, left):
        a.is_ready, a.refusal = False, StatusCode.UNAVAILABLE
        a.reports.put_nowait(NOT_SERVING)
        await asyncio.sleep(5)
        assert (left(), a.closes) == (["a"], 0)
