"""Relays UDP datagrams to backends, as UDPRoutes say. An active client keeps its endpoint while a route leads there."""

import asyncio
import contextlib
import socket
from collections.abc import Callable

import msgspec

from minik8s.kit.rootless.port_owners import refuse_foreign_udp_port
from minik8s.kit.rootless.privileged_port_mapping import reachable_port
from minik8s.node.endpoints.rotation import EndpointRotations
from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.ingress.gateway.hostnames import EVERY_HOST
from minik8s.node.ingress.gateway.http_routes import HttpRule
from minik8s.node.ingress.gateway.routing_table import PortRoutes
from minik8s.node.ingress.http.source_address import socket_for

_IDLE_S = 60.0
_CLIENTS_MAX = 4096  # Beyond it, the client that has been silent for the longest time is forgotten.
_BURST = 64
"""How many datagrams are read before others have their turn."""
_DATAGRAM_BYTES_MAX = 65535
_GOLDEN_RATIO = 0.6180339887498949  # Its multiples, modulo 1, are spread evenly.

Client = tuple[str, int]


class _UdpClientFlow(msgspec.Struct):
    """The socket that is connected to the endpoint of a client."""

    connection: socket.socket
    endpoint: ServiceEndpoint
    routes: PortRoutes | None
    """The routes that lead to the endpoint."""
    used_s: float = 0.0


class DatagramRelay:
    """Relays the datagrams of a port until `close`."""

    def __init__(
        self, listener: socket.socket, port: Callable[[], PortRoutes | None], rotations: EndpointRotations
    ) -> None:
        """`port` returns the present routes."""
        self._listener = listener
        self._port_routes = port
        self._rotations = rotations
        self._turn = 0  # counts the flows, so that they are spread over the backends by weight
        self._flows: dict[Client, _UdpClientFlow] = {}
        """The clients, beginning with the one that has been silent for the longest time."""
        self._loop = asyncio.get_running_loop()
        listener.setblocking(False)
        self._loop.add_reader(listener, self._receive_from_clients)
        self._timer = self._loop.call_later(_IDLE_S, self._close_idle_flows)

    def close(self) -> None:
        """Closes all sockets."""
        self._timer.cancel()
        for client in tuple(self._flows):
            self._close_flow(client)
        self._loop.remove_reader(self._listener)
        self._listener.close()

    def _receive_from_clients(self) -> None:
        for _ in range(_BURST):
            try:
                data, client = self._listener.recvfrom(_DATAGRAM_BYTES_MAX)
            except OSError:  # BlockingIOError is one.
                return
            # Datagrams that cannot be sent are dropped, as in networks.
            with contextlib.suppress(OSError):
                self._flow_for_client(client).connection.send(data)

    def _flow_for_client(self, client: Client) -> _UdpClientFlow:
        """Returns the flow of a client. Raises OSError if there is no endpoint."""
        routes = self._port_routes()
        if (existing := self._flows.get(client)) and existing.routes is not routes:  # The routes have changed.
            existing.routes = routes
            if not _rule_has_endpoint(_rule_for_port(routes), existing.endpoint):
                self._close_flow(client)

        flow = self._flows.pop(client, None)  # It is added again below, as the most recent one.
        if flow is None:
            flow = self._open_flow(routes)
            self._loop.add_reader(flow.connection, self._relay_to_client, client, flow.connection)
            if len(self._flows) >= _CLIENTS_MAX:
                self._close_flow(next(iter(self._flows)))
        flow.used_s = self._loop.time()
        self._flows[client] = flow
        return flow

    def _open_flow(self, routes: PortRoutes | None) -> _UdpClientFlow:
        self._turn += 1
        rule = _rule_for_port(routes)
        backend = rule and rule.choose_backend(self._turn * _GOLDEN_RATIO % 1)
        endpoints = [endpoint for endpoint in backend.target.endpoints if not endpoint.is_name] if backend else []
        if not backend or not endpoints:
            raise ConnectionRefusedError("no backend")
        endpoint = self._rotations.of(backend.target.name).next_order(endpoints)[0]
        port = reachable_port(endpoint.ip, endpoint.port)
        refuse_foreign_udp_port(endpoint.ip, port)
        connection = socket_for(endpoint.ip, endpoint.source_ip, socket.SOCK_DGRAM)
        try:
            connection.connect((endpoint.ip, port))
        except OSError:
            connection.close()
            raise
        return _UdpClientFlow(connection, endpoint, routes)

    def _relay_to_client(self, client: Client, connection: socket.socket) -> None:
        """Passes the datagrams of an endpoint to its client."""
        for _ in range(_BURST):
            try:
                data = connection.recv(_DATAGRAM_BYTES_MAX)
            except BlockingIOError:
                return
            except OSError:  # The endpoint does not listen: the next datagram goes to another one.
                self._close_flow(client)
                return
            with contextlib.suppress(OSError):
                self._listener.sendto(data, client)

    def _close_flow(self, client: Client) -> None:
        flow = self._flows.pop(client)
        self._loop.remove_reader(flow.connection)
        flow.connection.close()

    def _close_idle_flows(self) -> None:
        earliest_s = self._loop.time() - _IDLE_S
        idle_clients = [client for client, flow in self._flows.items() if flow.used_s < earliest_s]
        for client in idle_clients:
            self._close_flow(client)
        self._timer = self._loop.call_later(_IDLE_S, self._close_idle_flows)


def _rule_for_port(routes: PortRoutes | None) -> HttpRule | None:
    """Returns the rule for the datagrams of a port; None if there is none."""
    listener = routes and routes.listener_for_host(EVERY_HOST)
    entry = listener and listener.find_route_for_connection(EVERY_HOST)
    return entry.rule if entry else None


def _rule_has_endpoint(rule: HttpRule | None, endpoint: ServiceEndpoint) -> bool:
    targets = [backend.target for backend in rule.backends if backend.weight] if rule else []
    return any(endpoint in target.endpoints or endpoint in target.draining for target in targets)
