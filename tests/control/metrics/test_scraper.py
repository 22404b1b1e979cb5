"""When the metrics server reads the metrics of kubelets; in virtual time."""

import asyncio
import math
import ssl

import pytest

from minik8s.api.core_v1 import Node, NodeAddress, NodeStatus
from minik8s.api.meta_v1 import ObjectMeta
from minik8s.api.nodes.simulation import SIMULATED
from minik8s.client.client import ObjectList
from minik8s.control.metrics.scraper import GROWING_S, IDLE_PER_NODE_S, MANY_NODES, Scraper
from minik8s.control.metrics.usage import ResourceUsageStore
from minik8s.kit.time import cluster_timers
from minik8s.kit.time.clock import SystemClock
from tests.control.apiserver.harness import running
from tests.helpers.clocks import LoopClock, SkippingClock
from tests.sim.store.virtual_loop import run


class _Scraper(Scraper):
    """Needs no kubelets: a scrape of `node_count` nodes takes a second."""

    node_count = 0

    async def _scrape_all_nodes(self, session):
        await asyncio.sleep(1)
        self._node_count = self.node_count
        self._successful_scrapes += 1


@pytest.mark.parametrize(("nodes", "idle_scrapes", "wait_s"), [(2, 100, 0), (250, 10, 0), (2500, 1, 1)])
def test_request_after_idle_time_waits_for_a_scrape_only_in_very_large_clusters(nodes, idle_scrapes, wait_s):
    async def main():
        clock = LoopClock()
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        scraper = _Scraper(None, ResourceUsageStore(), tls=tls, resolution_s=5, clock=clock)
        scraper.node_count = nodes
        async with running(scraper.run()):
            await scraper.wait_for_fresh_usage()
            assert scraper._successful_scrapes == 2  # CPU usage is the difference of two scrapes.
            await asyncio.sleep(202)
            before = scraper._successful_scrapes
            await asyncio.sleep(500)
            assert scraper._successful_scrapes - before == idle_scrapes
            before, started_s = scraper._successful_scrapes, clock.monotonic_s()
            await scraper.wait_for_fresh_usage()
            assert clock.monotonic_s() - started_s == pytest.approx(wait_s)
            await asyncio.sleep(50)
            assert scraper._successful_scrapes - before >= 9

    run(main())


class _InstantScraper(Scraper):
    """Has one node with these annotations, whose kubelet responds at once."""

    def __init__(self, annotations):
        self._nodes = [Node(metadata=ObjectMeta(name="n", annotations=annotations))]
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        super().__init__(self, ResourceUsageStore(), tls=tls, resolution_s=5, clock=SkippingClock())

    async def list(self, kind, **options):
        return ObjectList(self._nodes, 1)

    async def _scrape_node(self, session, node):
        return True


@pytest.fixture(autouse=True)
def _unmoved_clock(monkeypatch):
    monkeypatch.setattr(SystemClock, "moved_s", 0.0)


def test_moving_the_clock_brings_the_first_usage_to_a_waiting_reader():
    async def main():
        scraper = _InstantScraper({SIMULATED: "true"})
        async with running(scraper.run()):
            reader = asyncio.create_task(scraper.wait_for_fresh_usage())
            await asyncio.sleep(0.1)
            assert not reader.done()
            assert cluster_timers.seconds_until_next_timer() == math.inf, "scrapes are routine work"
            cluster_timers.set_clock_offset(60)
            await asyncio.sleep(0.1)
            assert reader.done() and scraper._successful_scrapes == 2

    run(main())


@pytest.mark.parametrize(("annotations", "scrapes"), [({SIMULATED: "true"}, 3), ({}, 2)])
def test_after_the_clock_was_moved_only_a_reader_of_simulated_nodes_causes_a_scrape(annotations, scrapes):
    async def main():
        scraper = _InstantScraper(annotations)
        async with running(scraper.run()):
            await scraper.wait_for_fresh_usage()
            cluster_timers.set_clock_offset(120)
            await asyncio.sleep(0.1)
            assert scraper._successful_scrapes == 2
            reader = asyncio.create_task(scraper.wait_for_fresh_usage())
            await asyncio.sleep(0.1)
            assert scraper._successful_scrapes == scrapes
            await reader

    run(main())


class _Kubelets:
    """The API and the kubelets of a cluster. Records the headers of each scrape."""

    def __init__(self, nodes):
        status = NodeStatus(addresses=[NodeAddress(type="InternalIP", address="127.0.0.1")])
        self._nodes = [Node(metadata=ObjectMeta(name=f"n{number}"), status=status) for number in range(nodes)]
        self.scrapes = []

    async def list(self, kind, **options):
        return ObjectList(self._nodes, 1)

    def get(self, url, *, headers=None, **options):
        self.scrapes.append(headers)
        raise TimeoutError

    def scraper(self):
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        return Scraper(self, ResourceUsageStore(), tls=tls, resolution_s=5, clock=LoopClock())


def test_a_scrape_of_many_nodes_is_spread_until_a_reader_comes():
    async def main():
        kubelets = _Kubelets(MANY_NODES + 1)
        scraper = kubelets.scraper()
        await scraper._scrape_all_nodes(kubelets)
        assert not kubelets.scrapes, "more nodes may be starting"
        scrape = asyncio.create_task(scraper._scrape_all_nodes(kubelets))
        await asyncio.sleep(9.5 * IDLE_PER_NODE_S)
        assert len(kubelets.scrapes) == 10
        await scraper.wait_for_fresh_usage()
        assert scrape.done() and kubelets.scrapes == [{"Connection": "close"}] * (MANY_NODES + 1)

    run(main())


def test_a_reader_ends_the_delay_for_starting_nodes_and_waits_for_their_scrape():
    async def main():
        kubelets = _Kubelets(MANY_NODES + 1)
        scraper = kubelets.scraper()
        scraper._successful_scrapes = 2  # of the first nodes
        scraper._fetch_metrics = lambda session, url: kubelets.get(url)
        async with running(scraper.run()):
            await asyncio.sleep(GROWING_S - 1)
            assert not kubelets.scrapes
            await scraper.wait_for_fresh_usage()
            assert len(kubelets.scrapes) == MANY_NODES + 1

    run(main())


@pytest.mark.parametrize(("nodes", "headers"), [(100, None), (500, {"Connection": "close"})])
def test_an_idle_cluster_keeps_connections_only_if_the_next_scrape_can_use_them(nodes, headers):
    async def main():
        kubelets = _Kubelets(nodes)
        scraper = kubelets.scraper()
        scraper._successful_scrapes = 2
        await scraper._scrape_all_nodes(kubelets)
        assert kubelets.scrapes == [headers] * nodes

    run(main())
