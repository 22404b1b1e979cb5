"""Relays the UDP datagrams that leave a pod, and those for its ports, through the machine's network.

    pod ─ held packet ─▶ the socket of its flow ─▶ server        client ─▶ the socket of a port ─ raw packet ─▶ pod

Responses take the same way back. The pod gets an error if its destination refuses. What a NetworkPolicy forbids is
dropped, and so is what finds a full buffer. Policies are asked about a flow until they allow it, as in the kernel.
"""

import asyncio
import socket
from collections import OrderedDict
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Address

from minik8s.kit.rootless.held_datagrams import Address, PodDatagram
from minik8s.kit.rootless.pod import RelaySockets
from minik8s.kit.rootless.port_owners import has_foreign_udp_owner
from minik8s.kit.rootless.privileged_port_mapping import reachable_port
from minik8s.node.runtime.engines.rootless_images.pod_policy import PodPolicy
from minik8s.node.runtime.engines.rootless_images.spare_descriptors import require_spare_descriptors

FLOWS_MAX = 256  # in each direction; the one longest unused ends
_IDLE_S = 120.0  # as the kernel's connection tracking keeps a UDP stream
_DNS_IDLE_S = 10.0  # Resolvers use a new port for each query.
_DNS_PORT = 53
_DATAGRAM_BYTES_MAX = 65535


@dataclass(slots=True)
class _OutgoingFlow:
    socket: socket.socket
    last: PodDatagram
    used_s: float = 0.0


@dataclass(slots=True)
class _IncomingFlow:
    client: Address  # on the machine
    entrance: Address  # to which it has sent, and from which it expects responses
    used_s: float


class PodDatagramRelay:
    """Relays the datagrams of the pod with the address `ip`. `visible_ip` says how the pod sees a client."""

    def __init__(self, ip: str, sockets: RelaySockets, policy: PodPolicy, visible_ip: Callable[[str], str]) -> None:
        self._ip = ip
        self._sockets = sockets
        self._policy = policy
        self._visible_ip = visible_ip
        self._loop = asyncio.get_running_loop()
        self._entrances: dict[Address, socket.socket] = {}
        # The flow that is longest unused comes first.
        self._outgoing: OrderedDict[tuple[Address, Address], _OutgoingFlow] = OrderedDict()  # by source and destination
        self._incoming: OrderedDict[tuple[int, Address], _IncomingFlow] = OrderedDict()  # by port and visible client

    def send(self, datagram: PodDatagram) -> None:
        """Sends a datagram of the pod to its destination."""
        _, port = datagram.source
        try:
            incoming = self._incoming.get((port, datagram.destination))
            if incoming and incoming.entrance in self._entrances:
                incoming.used_s = self._loop.time()
                self._entrances[incoming.entrance].sendto(datagram.data, incoming.client)
            elif flow := self._outgoing.get((datagram.source, datagram.destination)) or self._open_flow(datagram):
                flow.last = datagram
                self._mark_used(flow)
                flow.socket.send(datagram.data)
        except BlockingIOError:
            return
        except OSError:
            self._inject(datagram, self._sockets.refused)

    def update(self, ports: Mapping[Address, int]) -> None:
        """Ends idle flows, and opens the pod's ports at these addresses. The next call tries again where that fails."""
        self._close_idle_flows()
        for entrance in self._entrances.keys() - ports.keys():
            self._close_socket(self._entrances.pop(entrance))
        for entrance in ports.keys() - self._entrances.keys():
            with suppress(OSError):
                self._entrances[entrance] = _open_socket(entrance)
                self._loop.add_reader(self._entrances[entrance], self._receive_at_port, entrance, ports[entrance])

    def close(self) -> None:
        """Closes all sockets."""
        self.update({})
        for flow in list(self._outgoing.values()):
            self._close_flow(flow)

    def _open_flow(self, datagram: PodDatagram) -> _OutgoingFlow | None:
        """Returns None if policies forbid the flow. Raises OSError."""
        if not self._policy.allows_outgoing(self._ip, datagram.destination, "UDP"):
            return None
        require_spare_descriptors()
        ip, port = datagram.destination
        port = reachable_port(ip, port)
        if IPv4Address(ip).is_multicast or has_foreign_udp_owner(ip, port):
            raise ConnectionRefusedError("the datagram would reach other programs than its destination")
        if len(self._outgoing) >= FLOWS_MAX:
            self._close_flow(next(iter(self._outgoing.values())))
        flow = _OutgoingFlow(_open_socket((self._ip if ip.startswith("127.") else "", 0), (ip, port)), datagram)
        self._outgoing[datagram.source, datagram.destination] = flow
        self._loop.add_reader(flow.socket, self._receive_response, flow)
        return flow

    def _receive_response(self, flow: _OutgoingFlow) -> None:
        try:
            data = flow.socket.recv(_DATAGRAM_BYTES_MAX)
        except BlockingIOError:
            return
        except OSError:
            self._inject(flow.last, self._sockets.refused)
            self._close_flow(flow)
            return
        self._mark_used(flow)
        self._inject(PodDatagram(flow.last.destination, flow.last.source, data), self._sockets.accepted)

    def _receive_at_port(self, entrance: Address, port: int) -> None:
        try:
            data, client = self._entrances[entrance].recvfrom(_DATAGRAM_BYTES_MAX)
        except OSError:
            return
        client_ip, client_port = client
        visible_client = self._visible_ip(client_ip), client_port
        known = self._incoming.pop((port, visible_client), None)
        is_established = known is not None and known.client == client
        server, is_host_port = (self._ip, port), entrance[0] != self._ip
        if not (is_established or self._policy.allows_incoming(client_ip, server, "UDP", is_host_port=is_host_port)):
            return
        if len(self._incoming) >= FLOWS_MAX:
            self._incoming.popitem(last=False)
        self._incoming[port, visible_client] = _IncomingFlow(client, entrance, self._loop.time())
        self._inject(PodDatagram(visible_client, (self._ip, port), data), self._sockets.accepted)

    def _inject(self, datagram: PodDatagram, sender: socket.socket) -> None:
        with suppress(OSError):
            sender.sendto(datagram.to_packet(), socket.MSG_DONTWAIT, datagram.destination)

    def _mark_used(self, flow: _OutgoingFlow) -> None:
        flow.used_s = self._loop.time()
        self._outgoing.move_to_end((flow.last.source, flow.last.destination))

    def _close_idle_flows(self) -> None:
        now_s = self._loop.time()
        for (_, (_, port)), flow in list(self._outgoing.items()):
            if now_s - flow.used_s > (_DNS_IDLE_S if port == _DNS_PORT else _IDLE_S):
                self._close_flow(flow)
        for key, incoming in list(self._incoming.items()):
            if now_s - incoming.used_s > _IDLE_S:
                del self._incoming[key]

    def _close_flow(self, flow: _OutgoingFlow) -> None:
        del self._outgoing[flow.last.source, flow.last.destination]
        self._close_socket(flow.socket)

    def _close_socket(self, udp_socket: socket.socket) -> None:
        self._loop.remove_reader(udp_socket)
        udp_socket.close()


def _open_socket(address: Address, peer: Address | None = None) -> socket.socket:
    """Returns a socket in the machine's network that does not block. Raises OSError."""
    udp_socket = socket.socket(type=socket.SOCK_DGRAM)
    try:
        udp_socket.setblocking(False)
        udp_socket.bind(address)
        if peer:
            udp_socket.connect(peer)
    except OSError:
        udp_socket.close()
        raise
    return udp_socket
