"""Scrapes the resource metrics of every kubelet at an interval.

The usage of a node is computed from two scrapes, so the first two follow each other closely. After a kubelet failed to
respond in time, its usage is unknown until two scrapes have succeeded. Without readers, the interval grows with the
number of nodes, as scrapes would be most of the work of a large idle cluster. Readers get the last usage at once, as
from metrics-server; they only wait if there is none of the last minute.
"""

import asyncio
import math
import ssl
from contextlib import suppress

import aiohttp

from minik8s.api.core_v1 import Node
from minik8s.api.errors import StatusError
from minik8s.api.nodes.simulation import is_simulated
from minik8s.client.client import Client
from minik8s.client.compact_nodes import COMPACT_NODES
from minik8s.control.metrics.kubelet_metrics import KubeletScrapeResult, parse
from minik8s.control.metrics.usage import ResourceUsageStore
from minik8s.kit.net.http_client import open_session, read_whole_body
from minik8s.kit.process.log import get_logger
from minik8s.kit.time import cluster_timers
from minik8s.kit.time.clock import Clock

log = get_logger(__name__)

TIMEOUT_S = 10.0  # as metrics-server
ANSWER_BYTES_MAX = 16 * 1024 * 1024
SOON_S = 1.0  # between the first two scrapes
REFRESH_S = 3.0
"""How long a reader may wait for new scrapes."""
READ_S = 60.0
"""How long scrapes keep their shortest interval after the last reader."""
AGE_MAX_S = 60.0  # the default resolution of metrics-server
IDLE_PER_NODE_S = 0.2
"""The interval for each node while there are no readers."""
AT_ONCE = 50  # concurrent requests to kubelets
MANY_NODES = 1000
"""With more nodes, no connection is kept, and a scrape without readers is spread over its interval."""
GROWING_S = 120.0
"""How long a scrape without readers is postponed if there are that many nodes, and more than at the last one."""
KEPT_S = 60.0
"""How long a connection is kept for the next scrape. A TLS handshake costs more than the rest of a scrape."""
_PAGE_NODES = 2000
_KUBELET_PORT = 10250
_ADDRESS_TYPES = ("InternalIP", "Hostname", "ExternalIP")


class Scraper:
    """Scrapes all kubelets and stores the samples in `usages`.

    `tls` has the client certificate for kubelets and verifies theirs.
    """

    def __init__(
        self, client: Client, usages: ResourceUsageStore, *, tls: ssl.SSLContext, resolution_s: float, clock: Clock
    ) -> None:
        self._successful_scrapes = 0  # the number of scrapes in which at least one kubelet responded
        self._read_at_s = -math.inf
        self._scraped_at_s = -math.inf
        self._node_count = 0
        self._are_nodes_simulated = True
        self._is_postponed = False  # whether the last scrape was omitted, as more nodes may be starting
        self._reader_arrived = asyncio.Event()
        self._fresh = asyncio.Event()  # set when a scrape has given usage
        self._reader_waits = asyncio.Event()  # set from when a reader lacks recent usage until there is some
        self._slots = asyncio.Semaphore(AT_ONCE)
        self._client = client
        self._usages = usages
        self._tls = tls
        self._resolution_s = resolution_s
        self._clock = clock

    async def wait_for_fresh_usage(self) -> None:
        """Waits for up to `REFRESH_S` if there is no recent usage. Call it for each reader."""
        self._read_at_s = self._clock.monotonic_s()
        self._reader_arrived.set()
        if self._read_at_s - self._scraped_at_s <= max(AGE_MAX_S, self._resolution_s + TIMEOUT_S):
            return
        self._fresh.clear()
        self._reader_waits.set()
        with suppress(TimeoutError):
            async with asyncio.timeout(REFRESH_S):
                await self._fresh.wait()

    async def run(self) -> None:
        """Scrapes all kubelets at an interval until cancelled."""
        connector = aiohttp.TCPConnector(
            ssl=self._tls, limit=AT_ONCE, keepalive_timeout=max(KEPT_S, 2 * self._resolution_s)
        )
        timeout = aiohttp.ClientTimeout(total=TIMEOUT_S)
        async with open_session(connector, timeout=timeout) as session:
            while True:
                started_s = self._clock.monotonic_s()
                try:
                    await self._scrape_all_nodes(session)
                except StatusError as error:
                    log.warning("cannot list nodes", error=error.message)
                if self._is_postponed:
                    self._is_postponed = False
                    await self._wait_for_usage_request(started_s + GROWING_S)
                    continue
                await self._wait_for_next_scrape(started_s)

    async def _wait_for_next_scrape(self, started_s: float) -> None:
        has_usage = self._successful_scrapes > 1  # It is the difference between two scrapes.
        if has_usage:
            self._scraped_at_s = self._clock.monotonic_s()
            self._fresh.set()
            self._reader_waits.clear()
        pause_s = self._resolution_s if has_usage else min(SOON_S, self._resolution_s)
        await self._pause_until(started_s + pause_s)
        if has_usage and not self._has_readers():
            await self._wait_for_usage_request(started_s + self._node_count * IDLE_PER_NODE_S)

    async def _pause_until(self, until_s: float) -> None:
        """Waits until a time: on the machine's clock, but on the cluster's while a reader waits for simulated nodes.

        Otherwise an autoscaler would wait for real seconds, during which a rehearsal lets many minutes pass. Real pods
        use no CPU in skipped time, so a scrape after each skip would only show them as idle.
        """
        if not self._are_nodes_simulated:
            await asyncio.sleep(self._seconds_until(until_s))
            return
        with suppress(TimeoutError):
            async with asyncio.timeout(self._seconds_until(until_s)):
                await self._reader_waits.wait()
        await cluster_timers.sleep(cluster_timers.RoutineDelay(self._seconds_until(until_s)))

    def _seconds_until(self, at_s: float) -> float:
        return max(0.0, at_s - self._clock.monotonic_s())

    def _has_readers(self) -> bool:
        return self._clock.monotonic_s() - self._read_at_s <= READ_S

    def _is_connection_reused(self) -> bool:
        """Whether the next scrape comes before a connection expires. Until then, it takes memory on both sides."""
        if self._node_count > MANY_NODES:
            return False
        return not self._successful_scrapes or self._has_readers() or self._node_count * IDLE_PER_NODE_S < KEPT_S

    async def _wait_for_usage_request(self, until_s: float) -> None:
        """Waits until a time, or until a reader arrives."""
        self._reader_arrived.clear()
        with suppress(TimeoutError):
            async with asyncio.timeout(until_s - self._clock.monotonic_s()):
                await self._reader_arrived.wait()

    async def _scrape_all_nodes(self, session: aiohttp.ClientSession) -> None:
        nodes = (await self._client.list(COMPACT_NODES, page_size=_PAGE_NODES)).items
        is_growing = len(nodes) > max(self._node_count, MANY_NODES)  # see GROWING_S
        self._node_count = len(nodes)
        self._are_nodes_simulated = all(map(is_simulated, nodes))
        if is_growing and not self._has_readers():
            self._is_postponed = True
            return
        self._usages.retain_nodes({node.metadata.name for node in nodes})
        scrapes = []
        async with asyncio.TaskGroup() as group:
            for node in nodes:
                scrapes.append(group.create_task(self._scrape_node(session, node)))
                if len(nodes) > MANY_NODES and not self._has_readers():  # This spreads the scrape over its interval.
                    await self._wait_for_usage_request(self._clock.monotonic_s() + IDLE_PER_NODE_S)
        if any(scrape.result() for scrape in scrapes):
            self._successful_scrapes += 1

    async def _scrape_node(self, session: aiohttp.ClientSession, node: Node) -> bool:
        """Scrapes one kubelet, and returns whether it responded."""
        name = node.metadata.name
        url = kubelet_metrics_url(node)
        if url is None:
            return False  # Its kubelet has not reported an address yet.
        try:
            async with self._slots:  # The time-out of a request begins when it is its turn.
                scrape = await self._fetch_metrics(session, url)
        except (aiohttp.ClientError, TimeoutError, OSError, ValueError) as error:
            log.warning("cannot scrape a kubelet", node=name, error=str(error) or type(error).__name__)
            scrape = KubeletScrapeResult(None)
        self._usages.store_scrape(name, scrape)
        return scrape.node is not None

    async def _fetch_metrics(self, session: aiohttp.ClientSession, url: str) -> KubeletScrapeResult:
        headers = None if self._is_connection_reused() else {"Connection": "close"}
        async with session.get(url, headers=headers, raise_for_status=True, allow_redirects=False) as response:
            body = await read_whole_body(response, ANSWER_BYTES_MAX)
        return parse(body.decode(), now_s=self._clock.now_s())


def kubelet_metrics_url(node: Node) -> str | None:
    """Returns the URL of a kubelet's resource metrics; None while its Node has no address."""
    status = node.status
    # A node can have an address of each IP family. The first one is that at which the kubelet listens.
    addresses = {entry.type: entry.address for entry in reversed((status and status.addresses) or [])}
    host = next((addresses[type_] for type_ in _ADDRESS_TYPES if type_ in addresses), None)
    endpoint = status and status.daemonEndpoints and status.daemonEndpoints.kubeletEndpoint
    if not host:
        return None
    if ":" in host:
        host = f"[{host}]"
    port = endpoint.Port if endpoint else _KUBELET_PORT
    return f"https://{host}:{port}/metrics/resource"
