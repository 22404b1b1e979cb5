"""When the load balancer gives up an API server; in virtual time."""

import asyncio

import pytest

from minik8s.cluster.loadbalancer.stalled_backends import Liveness, StalledBackendDetector
from tests.sim.store.virtual_loop import run

ALIVE, WITHOUT_STORE = Liveness.ALIVE, Liveness.WITHOUT_STORE


@pytest.mark.parametrize(
    ("responses", "is_working", "is_another_ready", "abandoned_s"),
    [
        pytest.param([], False, True, 0.9, id="frozen"),
        pytest.param([], True, True, None, id="busy"),
        pytest.param([], None, True, 5.3, id="silent on another machine"),
        pytest.param([], False, False, None, id="frozen, but no other one is ready"),
        pytest.param([ALIVE] * 30, False, True, None, id="slow request"),
        pytest.param([WITHOUT_STORE] * 30, False, True, 0.3, id="cut off from the store"),
        pytest.param([WITHOUT_STORE] * 30, False, False, None, id="all are cut off"),
        pytest.param([WITHOUT_STORE] + [ALIVE] * 30, False, True, None, id="the store has returned"),
    ],
)
def test_backend_is_abandoned_only_if_it_has_failed_and_another_one_is_ready(
    responses, is_working, is_another_ready, abandoned_s
):
    async def main():
        loop, left, abandoned = asyncio.get_running_loop(), list(responses), []

        async def ask(_):
            return left.pop(0) if left else await asyncio.sleep(10, Liveness.NONE)

        detector = StalledBackendDetector(
            ask=ask,
            is_working=lambda _: is_working,
            is_another_ready=lambda _: asyncio.sleep(0, is_another_ready),
            abandon=lambda *_: abandoned.append(loop.time()),
        )
        running = asyncio.ensure_future(detector.run())
        detector.begin_wait("client", ("h", 1))
        await asyncio.sleep(20)
        assert not running.done()
        assert abandoned[0] <= abandoned_s + 0.01 if abandoned_s else not abandoned
        running.cancel()
        await asyncio.wait([running])

    run(main())
