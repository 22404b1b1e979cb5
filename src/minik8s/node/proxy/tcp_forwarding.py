"""Forwards TCP in user space: relays each connection to a Service address to an endpoint."""

import asyncio
import socket

from prometheus_client import Counter

from minik8s.kit.net.relay import RelayConnection, join_connections
from minik8s.kit.rootless.privileged_port_mapping import reachable_port
from minik8s.node.proxy.balancer import EndpointBalancer
from minik8s.node.proxy.endpoints import ServiceEndpoint
from minik8s.node.proxy.rules import FrontendRule

CONNECT_TIMEOUT_S = 2.0  # per endpoint; on one machine a stopped one refuses at once


class TcpServiceForwarder:
    """Accepts the TCP connections to one Service address, and relays each to an endpoint.

    Relayed connections run in `tasks`, and outlive the listening socket.
    """

    def __init__(self, balancer: EndpointBalancer, tasks: asyncio.TaskGroup, connections: Counter) -> None:
        self._balancer, self._tasks, self._connections = balancer, tasks, connections
        self._server: asyncio.Server | None = None

    @classmethod
    async def start(
        cls, listener: socket.socket, balancer: EndpointBalancer, *, tasks: asyncio.TaskGroup, connections: Counter
    ) -> "TcpServiceForwarder":
        """Returns a frontend that accepts connections."""
        server = cls(balancer, tasks, connections)
        listener.setblocking(False)
        server._server = await asyncio.get_running_loop().create_server(lambda: _RelayedClient(server), sock=listener)
        return server

    def update(self, rule: FrontendRule) -> None:
        """Sets the rule for new connections."""
        self._balancer.update(rule)

    def close(self) -> None:
        """Stops listening. Existing connections continue."""
        if self._server:
            self._server.close()

    def accept(self, client: "_RelayedClient") -> None:
        """Finds an endpoint for a new connection."""
        self._tasks.create_task(self._relay_client(client))

    async def _relay_client(self, client: "_RelayedClient") -> None:
        assert client.transport is not None
        client_ip = client.transport.get_extra_info("peername")[0]
        for endpoint in self._balancer.candidate_endpoints(client_ip):
            if server := await _connect_to_endpoint(endpoint):
                self._balancer.record_success(client_ip, endpoint)
                self._connections.labels("relayed").inc()
                join_connections(client, server)
                return
            self._balancer.record_failure(endpoint)
        # The connection was accepted already, so a reset is the closest to refusing it.
        self._connections.labels("refused").inc()
        client.reset()


class _RelayedClient(RelayConnection):
    """The client's side of a relayed connection. It requests an endpoint when it connects."""

    def __init__(self, server: TcpServiceForwarder) -> None:
        super().__init__()
        self._server = server

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self._server.accept(self)


async def _connect_to_endpoint(endpoint: ServiceEndpoint) -> RelayConnection | None:
    """Connects to an endpoint; returns None if that fails."""
    loop = asyncio.get_running_loop()
    try:
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            _, side = await loop.create_connection(
                RelayConnection, endpoint.ip, reachable_port(endpoint.ip, endpoint.port)
            )
            return side
    except OSError:  # TimeoutError is one
        return None
