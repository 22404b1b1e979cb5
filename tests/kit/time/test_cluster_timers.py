"""Waits that end when the time is moved."""

import asyncio
from collections.abc import Iterator

import pytest

from minik8s.kit.time import cluster_timers
from minik8s.kit.time.clock import MachineClock, SystemClock, clock_without_offset
from tests.waiting import until


@pytest.fixture(autouse=True)
def _back_to_now() -> Iterator[None]:
    yield
    SystemClock.moved_s = 0.0


def test_clock_skip_fires_due_timers_and_brings_later_timers_forward() -> None:
    async def story() -> None:
        rung: list[str] = []
        cluster_timers.call_later(3600, rung.append, "soon")
        later = cluster_timers.call_later(9000, rung.append, "later")
        cluster_timers.call_later(3600, rung.append, "never").cancel()
        sleeper = asyncio.ensure_future(cluster_timers.sleep(5400))
        await asyncio.sleep(0)
        cluster_timers.set_clock_offset(3700)
        await until(lambda: rung)
        assert rung == ["soon"]
        assert not sleeper.done()
        assert later.when() - asyncio.get_running_loop().time() < 5400
        cluster_timers.set_clock_offset(5500)
        await sleeper
        later.cancel()

    asyncio.run(story())


def test_clock_skip_moves_the_cluster_clock_but_not_the_machine_clock() -> None:
    cluster_timers.set_clock_offset(3600)
    ahead_s = SystemClock().now_s() - MachineClock().now_s()
    assert round(ahead_s) == 3600
    assert isinstance(clock_without_offset(SystemClock()), MachineClock)
