"""When the metrics server reads the metrics of kubelets; in virtual time."""

import asyncio
import ssl

import pytest

from minik8s.control.metrics.scraper import Scraper
from minik8s.control.metrics.usage import ResourceUsageStore
from minik8s.kit.time.clock import LoopClock
from tests.control.apiserver.harness import running
from tests.sim.store.virtual_loop import run


class _Scraper(Scraper):
    """Needs no kubelets: a scrape of `node_count` nodes takes a second."""

    node_count = 0

    async def _scrape_all_nodes(self, session):
        await asyncio.sleep(1)
        self._nodes = self.node_count
        self._looks += 1


@pytest.mark.parametrize(("nodes", "idle_scrapes", "wait_s"), [(2, 100, 0), (250, 10, 0), (2500, 1, 1)])
def test_request_after_idle_time_waits_for_a_scrape_only_in_very_large_clusters(nodes, idle_scrapes, wait_s):
    async def main():
        clock = LoopClock()
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        scraper = _Scraper(None, ResourceUsageStore(), tls=tls, resolution_s=5, clock=clock)
        scraper.node_count = nodes
        async with running(scraper.run()):
            await scraper.wait_for_fresh_usage()
            assert scraper._looks == 2  # CPU usage is the difference of two scrapes.
            await asyncio.sleep(202)
            before = scraper._looks
            await asyncio.sleep(500)
            assert scraper._looks - before == idle_scrapes
            before, started_s = scraper._looks, clock.monotonic_s()
            await scraper.wait_for_fresh_usage()
            assert clock.monotonic_s() - started_s == pytest.approx(wait_s)
            await asyncio.sleep(50)
            assert scraper._looks - before >= 9

    run(main())
