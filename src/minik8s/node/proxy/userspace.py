"""The user-space backend of the service proxy: one socket per Service address, for TCP, UDP or health checks.

It needs no privileges and no other programs if Service addresses are in 127/8, where every address is local.
"""

import asyncio
import errno
import os
import random
import socket
from collections.abc import Callable

from prometheus_client import CollectorRegistry, Counter

from minik8s.kit.process.log import get_logger
from minik8s.kit.rootless.ports import reached_at
from minik8s.kit.time.clock import Clock
from minik8s.node.proxy.balancer import EndpointBalancer
from minik8s.node.proxy.datagrams import DatagramServer, UdpFlows
from minik8s.node.proxy.healthchecks import HealthServer
from minik8s.node.proxy.rules import HEALTH, Frontend, FrontendRule, Rules
from minik8s.node.proxy.sockets import OWN_NETWORK, SocketOpener
from minik8s.node.proxy.streams import TcpFrontend

log = get_logger(__name__)

Server = TcpFrontend | DatagramServer | HealthServer

PRIVILEGED = (
    "a port below 1024 needs root: give the Service one from 1024 up, run the proxy as root, "
    "or allow it for all users: sysctl net.ipv4.ip_unprivileged_port_start=0"
)
NO_SCTP = "the user-space proxy supports only TCP and UDP: SCTP needs nodes with networks (minik8s up --engine oci)"
RETRY_S = 2.0  # between attempts to listen on an address that is taken


class UserspaceProxy:
    """Serves the rules with sockets of this process: `apply` may be called at any time while `run` runs.

    `on_trouble` is called once for each frontend that cannot be opened, with the reason. Frontends are opened in
    `network`, connections to endpoints in this process's own network.
    """

    def __init__(
        self,
        *,
        clock: Clock,
        rng: random.Random,
        registry: CollectorRegistry,
        on_trouble: Callable[[Frontend, FrontendRule, str], None],
        network: SocketOpener = OWN_NETWORK,
    ) -> None:
        self._network = network
        self._on_trouble = on_trouble
        self._clock = clock
        self._rng = rng
        self._servers: dict[Frontend, Server] = {}
        self._flows = UdpFlows(clock=clock)
        self._troubles: dict[Frontend, str] = {}
        self._desired: Rules = {}
        self._changed = asyncio.Event()
        self._connections = Counter("kubeproxy_connections", "Connections relayed.", ["result"], registry=registry)

    def apply(self, rules: Rules) -> None:
        """Sets the rules. New endpoints are used at once; new frontends are opened by `run`."""
        # Frontends without endpoints are closed, so that clients are refused at once, as by upstream's REJECT rule.
        before = self._desired
        self._desired = {
            frontend: rule for frontend, rule in rules.items() if rule.endpoints or frontend.protocol == HEALTH
        }
        for frontend, server in self._servers.items():
            if (rule := rules.get(frontend)) and rule is not before.get(frontend):
                server.update(rule)
        self._changed.set()

    async def run(self) -> None:
        """Serves the rules until cancelled; then relayed connections end."""
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._flows.run())
                while True:
                    self._changed.clear()
                    self._close_unwanted()
                    await self._open_wanted(tasks)
                    await self._wait()
        finally:
            for server in self._servers.values():
                server.close()

    async def _wait(self) -> None:
        try:
            async with asyncio.timeout(RETRY_S if self._troubles else None):
                await self._changed.wait()
        except TimeoutError:
            return

    def _close_unwanted(self) -> None:
        for frontend in self._servers.keys() - self._desired.keys():
            self._servers.pop(frontend).close()
            log.info("frontend closed", frontend=str(frontend))
        for frontend in self._troubles.keys() - self._desired.keys():
            del self._troubles[frontend]

    async def _open_wanted(self, tasks: asyncio.TaskGroup) -> None:
        for frontend, rule in list(self._desired.items()):
            if frontend not in self._servers:
                await self._open(frontend, rule, tasks)

    async def _open(self, frontend: Frontend, rule: FrontendRule, tasks: asyncio.TaskGroup) -> None:
        balancer = EndpointBalancer(rule, clock=self._clock, start=self._rng.randrange(1024))
        try:
            try:
                server = await self._listen(frontend, frontend.port, balancer, tasks)
            except PermissionError:
                self._note(frontend, rule, PRIVILEGED)
                if (port := reached_at(frontend.ip, frontend.port)) == frontend.port:
                    return
                # Pods with images reach it at this port.
                self._servers[frontend] = await self._listen(frontend, port, balancer, tasks)
                return
        except OSError as error:
            is_unknown = error.errno == errno.EPROTONOSUPPORT
            self._note(frontend, rule, NO_SCTP if is_unknown else f"cannot listen: {os.strerror(error.errno or 0)}")
            return
        self._servers[frontend] = server
        # The rule may have changed while the server was started.
        server.update(self._desired.get(frontend, rule))
        if self._troubles.pop(frontend, None):
            log.info("frontend opened after a retry", frontend=str(frontend), service=rule.service)
        else:
            log.debug("frontend opened", frontend=str(frontend), service=rule.service)

    async def _listen(
        self, frontend: Frontend, port: int, balancer: EndpointBalancer, tasks: asyncio.TaskGroup
    ) -> Server:
        """Raises OSError."""
        address = (frontend.ip, port)
        if frontend.protocol == "TCP":
            listener = self._network.listen(socket.SOCK_STREAM, address)
            return await TcpFrontend.start(listener, balancer, tasks=tasks, connections=self._connections)
        if frontend.protocol == "UDP":
            return DatagramServer(self._network.listen(socket.SOCK_DGRAM, address), balancer, self._flows)
        if frontend.protocol == HEALTH:
            return await HealthServer.start(self._network.listen(socket.SOCK_STREAM, address), balancer.rule)
        raise OSError(errno.EPROTONOSUPPORT, os.strerror(errno.EPROTONOSUPPORT))

    def _note(self, frontend: Frontend, rule: FrontendRule, why: str) -> None:
        if self._troubles.get(frontend) != why:
            log.warning("cannot serve the address of a service", service=rule.service, frontend=str(frontend), why=why)
            self._on_trouble(frontend, rule, why)
        self._troubles[frontend] = why
