"""The route controller: watches Nodes, and creates routes to the pods on other machines.

A machine on the same link gets a direct route, any other one a route through the tunnel; the kernel reports where it
is. Without a tunnel, machines on other links are reached by existing routes. The routes stay when the component ends,
and the next one updates them.
"""

import asyncio
import contextlib
import random
from collections.abc import Iterable, Mapping
from typing import Any

import msgspec
from prometheus_client import CollectorRegistry

from minik8s.api.core_v1 import NODES, Node
from minik8s.api.discovery_v1 import ENDPOINTSLICES, EndpointSlice
from minik8s.client.client import Client
from minik8s.client.informer import Informer
from minik8s.kit.process.health import Check
from minik8s.kit.time.clock import Clock
from minik8s.node.routes import link_watcher
from minik8s.node.routes.desired_routes import api_server_addresses, gateways_by_pod_cidr
from minik8s.node.routes.kernel_routes import KernelRoutes
from minik8s.node.routes.tunnel import Tunnel


class Config(msgspec.Struct, frozen=True):
    """The configuration of the route controller."""

    cluster_cidr: str  # the addresses of all pods
    tunnel: Tunnel | None = None  # to machines that are not on the same link
    gateway: str = ""  # with a tunnel: the machine that routes to addresses of the cluster that belong to no node
    mend_s: float = 30.0  # how often to check whether other programs have changed routes


class NodeRouteController:
    """Maintains the routes of one machine to the pods on all other machines."""

    name = "routes"

    def __init__(self, config: Config, client: Client, *, clock: Clock, rng: random.Random) -> None:
        self.registry = CollectorRegistry()
        self._config = config
        self._nodes = Informer(client, NODES, clock=clock, rng=rng)
        self._slices = Informer(
            client,
            ENDPOINTSLICES,
            namespace="default",
            label_selector="kubernetes.io/service-name=kubernetes",
            clock=clock,
            rng=rng,
        )
        self._changed = asyncio.Event()
        self._kernel_routes = KernelRoutes(config.cluster_cidr, config.tunnel)
        self._kernel_routes.problem = "routes are not checked yet"

    def checks(self) -> Mapping[str, Check]:
        return {"routes": lambda: self._kernel_routes.problem or None}

    async def run(self) -> None:
        """Maintains the routes until cancelled. Raises StartError."""
        informers: tuple[Informer[Any], ...] = (self._nodes, self._slices)
        with link_watcher.watch_links(self._on_link_changed):
            async with asyncio.TaskGroup() as group:
                self._nodes.add_handler(self._on_node_changed)
                self._slices.add_handler(self._on_slice_changed)
                for informer in informers:
                    group.create_task(informer.run())
                group.create_task(self._wait_for_informers(informers))
                while True:
                    self._changed.clear()
                    await self._sync_routes(is_whole=all(informer.synced.is_set() for informer in informers))
                    with contextlib.suppress(TimeoutError):
                        async with asyncio.timeout(self._config.mend_s):
                            await self._changed.wait()

    async def _sync_routes(self, *, is_whole: bool) -> None:
        """Updates the routes to all machines; until they are listed, only to the gateway to the API server."""
        tunnel = self._config.tunnel
        gateways_by_cidr = {tunnel.network: self._config.gateway} if tunnel and self._config.gateway else {}
        if is_whole:
            gateways_by_cidr |= gateways_by_pod_cidr(self._nodes.items.values(), self._config.cluster_cidr)
            await self._kernel_routes.update(gateways_by_cidr, api_server_addresses(self._slices.items.values()))
        elif gateways_by_cidr:
            await self._kernel_routes.update(gateways_by_cidr, is_whole=False)

    async def _wait_for_informers(self, informers: Iterable[Informer[Any]]) -> None:
        for informer in informers:
            await informer.synced.wait()
        self._changed.set()

    def _on_link_changed(self, index: int) -> None:
        if index in (link_watcher.ANY, *self._kernel_routes.links):  # The links of pods change, too.
            self._changed.set()

    def _on_node_changed(self, type_: str, old: Node | None, new: Node) -> None:
        cidr = self._config.cluster_cidr
        if type_ == "DELETED" or old is None or gateways_by_pod_cidr([old], cidr) != gateways_by_pod_cidr([new], cidr):
            self._changed.set()

    def _on_slice_changed(self, type_: str, old: EndpointSlice | None, new: EndpointSlice) -> None:
        if type_ == "DELETED" or old is None or api_server_addresses([old]) != api_server_addresses([new]):
            self._changed.set()
