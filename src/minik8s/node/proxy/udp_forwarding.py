"""Forwards UDP in user space. The datagrams between a client's address and port and one endpoint form a flow.

Each flow has its own socket to the endpoint, so that responses reach their client. It ends when it was idle for a
while, when its endpoint no longer serves or refuses, or when there are too many flows. Datagrams that cannot be
forwarded at once are dropped, as in networks. It uses plain sockets, as asyncio needs a task to open one.
"""

import asyncio
import socket
from asyncio import sleep
from collections import OrderedDict
from collections.abc import Callable
from itertools import islice

from minik8s.kit.rootless.port_owners import is_pod_or_service_address, refuse_foreign_udp_port
from minik8s.kit.rootless.privileged_port_mapping import reachable_port
from minik8s.kit.time.clock import Clock
from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.proxy.balancer import EndpointBalancer
from minik8s.node.proxy.rules import FrontendRule
from minik8s.node.proxy.sockets import OWN_NETWORK, Address, SocketOpener

IDLE_S = 120.0  # as the kernel's connection tracking keeps a UDP stream
_STREAM_S = 2.0  # As there, a flow that is still used after this time is a stream, and not a single query.
FLOWS_MAX = 4096  # of a whole proxy; each is an open file
DATAGRAM_BYTES_MAX = 65_535
BURST = 64  # datagrams of one socket before others are read
_RECEIVE_BUFFER_BYTES = 4 << 20  # The kernel lowers it to the sysctl net.core.rmem_max.


def prepare_for_bursts(connection: socket.socket) -> None:
    """Makes a socket non-blocking, with room for the datagrams that arrive faster than this process forwards them."""
    connection.setblocking(False)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _RECEIVE_BUFFER_BYTES)


class UdpFlow:
    """The flow between one UDP client and one endpoint."""

    def __init__(
        self, server: UdpServiceForwarder, client: Address, endpoint: ServiceEndpoint, source_port: int
    ) -> None:
        """`source_port` is that of another flow to the outside, or 0 for a free one. Raises OSError."""
        self.server = server
        self.client = client
        self.endpoint = endpoint
        self.added_s = 0.0
        self.used_s = 0.0
        self.socket = server.network.create_socket(socket.SOCK_DGRAM)
        try:
            prepare_for_bursts(self.socket)
            port = endpoint.port
            if server.network is OWN_NETWORK and is_pod_or_service_address(endpoint.ip):
                port = reachable_port(endpoint.ip, port)
                refuse_foreign_udp_port(endpoint.ip, port)
                if is_pod_or_service_address(client[0]):  # The server sees its client, as in tcp_forwarding.py.
                    self.socket.bind((client[0], 0))
            if source_port:
                self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                self.socket.bind(("", source_port))
            self.socket.connect((endpoint.ip, port))
            if server.keeps_ports:  # Only now, because with this option the kernel may choose a port that is in use.
                self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        except OSError:
            self.socket.close()
            raise


class UdpFlows:
    """All UDP flows of a proxy, by frontend and client; the one longest unused comes first."""

    def __init__(self, *, clock: Clock, idle_s: float = IDLE_S, flows_max: int = FLOWS_MAX) -> None:
        self._clock = clock
        self._idle_s = idle_s
        self._flows_max = flows_max
        self._flows: OrderedDict[tuple[UdpServiceForwarder, Address], UdpFlow] = OrderedDict()
        self._flows_by_client: dict[Address, set[UdpFlow]] = {}

    def __len__(self) -> int:
        return len(self._flows)

    def servers_with_flows(self) -> set[UdpServiceForwarder]:
        """Returns the frontends that have flows."""
        return {server for server, _ in self._flows}

    async def run(self) -> None:
        """Ends idle flows until cancelled."""
        while True:
            await sleep(self._idle_s / 4)
            self.close_idle_flows()

    def close_idle_flows(self) -> None:
        """Ends the flows that were not used for `idle_s`."""
        idle_since_s = self._clock.monotonic_s() - self._idle_s
        while self._flows and (flow := self._longest_unused_flow()).used_s <= idle_since_s:
            self.close_flow(flow)

    def _longest_unused_flow(self) -> UdpFlow:
        return next(iter(self._flows.values()))

    def _most_dispensable_flow(self) -> UdpFlow:
        """Returns an old query, or else the stream longest unused. A recent query may still get its response."""
        older_flows = islice(self._flows.values(), self._flows_max // 2)
        queries = (flow for flow in older_flows if flow.used_s - flow.added_s < _STREAM_S)
        return next(queries, self._longest_unused_flow())

    def find(self, server: UdpServiceForwarder, client: Address) -> UdpFlow | None:
        return self._flows.get((server, client))

    def shared_port(self, client: Address, endpoint: ServiceEndpoint) -> int:
        """Returns the source port of a client's flows; 0 if it has none, or if one leads to this endpoint already."""
        flows = self._flows_by_client.get(client)
        if not flows or any(flow.endpoint == endpoint for flow in flows):
            return 0
        return int(next(iter(flows)).socket.getsockname()[1])

    def add_flow(self, flow: UdpFlow) -> None:
        """Adds a new flow, and starts forwarding its responses."""
        if len(self._flows) >= self._flows_max:
            self.close_flow(self._most_dispensable_flow())
        flow.added_s = self._clock.monotonic_s()
        self._flows[flow.server, flow.client] = flow
        self._flows_by_client.setdefault(flow.client, set()).add(flow)
        self.mark_used(flow)
        asyncio.get_running_loop().add_reader(flow.socket, flow.server.forward_to_client, flow)

    def mark_used(self, flow: UdpFlow) -> None:
        """Records that the flow was used now."""
        flow.used_s = self._clock.monotonic_s()
        self._flows.move_to_end((flow.server, flow.client))

    def close_flow(self, flow: UdpFlow) -> None:
        del self._flows[flow.server, flow.client]
        self._flows_by_client[flow.client].remove(flow)
        if not self._flows_by_client[flow.client]:
            del self._flows_by_client[flow.client]
        asyncio.get_running_loop().remove_reader(flow.socket)
        flow.socket.close()

    def close_stale_flows(self, server: UdpServiceForwarder, rule: FrontendRule | None) -> None:
        """Ends the flows of a frontend that its rule does not keep; without a rule, all of them."""
        for flow in list(self._flows.values()):
            if flow.server is server and not (rule and rule.keeps_flows_to(flow.endpoint)):
                self.close_flow(flow)


class UdpServiceForwarder:
    """Forwards the UDP datagrams of one Service address to endpoints, and their responses to the clients.

    `network` provides the sockets to endpoints. A flow knows the forwarder of its frontend as its `server`.
    """

    def __init__(
        self, listener: socket.socket, balancer: EndpointBalancer, flows: UdpFlows, network: SocketOpener = OWN_NETWORK
    ) -> None:
        self._balancer = balancer
        self._flows = flows
        self.network = network
        self.on_closed_port: Callable[[Address], None] = lambda client: None  # called if an endpoint refuses a datagram
        self.keeps_ports = False  # whether a client has one source port for all endpoints, as with masquerading
        self._listener = listener
        prepare_for_bursts(self._listener)
        asyncio.get_running_loop().add_reader(self._listener, self._receive_from_clients)

    def update(self, rule: FrontendRule) -> None:
        """Sets a new rule. Clients of endpoints that no longer serve get another one with their next datagram."""
        if rule != self._balancer.rule:
            self._flows.close_stale_flows(self, rule)
        self._balancer.update(rule)

    def close(self) -> None:
        self._flows.close_stale_flows(self, None)
        asyncio.get_running_loop().remove_reader(self._listener)
        self._listener.close()

    def _receive_from_clients(self) -> None:
        for _ in range(BURST):
            try:
                data, client = self._listener.recvfrom(DATAGRAM_BYTES_MAX)
            except OSError:  # BlockingIOError is one
                return
            self.forward_to_endpoint(data, client)

    def forward_to_endpoint(self, data: bytes, client: Address) -> None:
        """Forwards a client's datagram to its endpoint."""
        flow = self._flows.find(self, client)
        if flow is not None and self._send_on_flow(flow, data):
            return
        client_ip = client[0]
        for endpoint in self._balancer.candidate_endpoints(client_ip):
            source_port = self._flows.shared_port(client, endpoint) if self.keeps_ports else 0
            try:
                flow = UdpFlow(self, client, endpoint, source_port)
            except OSError:
                self._balancer.record_failure(endpoint)
                continue
            self._flows.add_flow(flow)
            self._balancer.record_success(client_ip, endpoint)
            if self._send_on_flow(flow, data):
                return

    def _send_on_flow(self, flow: UdpFlow, data: bytes) -> bool:
        """Sends to the endpoint. Returns False if it has refused an earlier datagram: the flow is ended."""
        try:
            flow.socket.send(data)
        except BlockingIOError:  # A full buffer: the datagram is dropped, but the flow still works.
            return True
        except OSError as error:
            self._on_flow_refused(flow, error)
            return False
        self._flows.mark_used(flow)
        return True

    def forward_to_client(self, flow: UdpFlow) -> None:
        """Forwards the responses of an endpoint to its client."""
        for _ in range(BURST):
            try:
                data = flow.socket.recv(DATAGRAM_BYTES_MAX)
            except BlockingIOError:
                return
            except OSError as error:
                self._on_flow_refused(flow, error)
                return
            self._flows.mark_used(flow)
            try:
                self._listener.sendto(data, flow.client)
            except OSError:  # A full buffer, or a client that does not exist any more.
                return

    def _on_flow_refused(self, flow: UdpFlow, error: OSError) -> None:
        self._flows.close_flow(flow)
        self._balancer.record_failure(flow.endpoint)
        if isinstance(error, ConnectionRefusedError):
            self.on_closed_port(flow.client)
