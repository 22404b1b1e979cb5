"""Connects the network of a pod to the machine's network, while the runtime is running.

In the pod's network, all outgoing connections are redirected to one port. outgoing_connections.py relays them through
the machine's network, so that a pod reaches everything that the machine reaches, including Services. For each port on
which the pod's programs listen, this module listens on the machine: at the pod's address, and at the node's for a
hostPort. datagram_relay.py does both for UDP.
"""

import asyncio
import contextlib
import errno
import socket
from asyncio import sleep
from collections.abc import Callable
from functools import partial
from typing import cast

from minik8s.kit.linux import tcp_listeners
from minik8s.kit.net import resolv
from minik8s.kit.net.relay import RelayConnection, connect_socket, relay_accepted_socket
from minik8s.kit.process.listener import BACKLOG, ConnectionAcceptor, ConnectionTasks
from minik8s.kit.rootless import held_handshakes
from minik8s.kit.rootless.held_datagrams import parse_datagram
from minik8s.kit.rootless.pod import RELAY_PORT, RelaySockets
from minik8s.kit.rootless.port_owners import is_pod_or_service_address, port_owner
from minik8s.kit.rootless.privileged_port_mapping import reachable_port
from minik8s.kit.rootless.socket_broker import RESOLV_CONF, SocketBroker
from minik8s.node.runtime.engines.rootless_images.datagram_relay import PodDatagramRelay
from minik8s.node.runtime.engines.rootless_images.outgoing_connections import CONNECT_TIMEOUT_S, OutgoingConnections
from minik8s.node.runtime.engines.rootless_images.pod_network_settings import PodNetworkSettings
from minik8s.node.runtime.engines.rootless_images.pod_ports import PodPortReader, PodUdpPortReader, listening_ports
from minik8s.node.runtime.engines.rootless_images.port_updates import serve_port_updates
from minik8s.node.runtime.engines.rootless_images.spare_descriptors import require_spare_descriptors

DNS_PORT = 53
MACHINE_IP = "10.0.2.2"
"""The address from which a pod sees the clients at this machine's localhost, as with slirp4netns."""
LOOK_EVERY_S = 0.2
_ANYWHERE = "0.0.0.0"  # noqa: S104 (in the pod's own network)
_DNS_ANSWER_BYTES_MAX = 4096
_DNS_TIMEOUT_S = 5.0
_PACKETS_AT_ONCE_MAX = 64  # of one pod, before others are served
_LOCALHOST = "127.0."  # These addresses are private to each pod, and to the machine.

Address = tuple[str, int]
ReadPorts = Callable[[], set[int]]


class PodNetworkRelay:
    """Relays connections between the network of one pod and the machine's, and the pod's DNS queries.

    `pid` is the pod's first process; `gate` creates sockets in its network. The relay owns `sockets`. Without them,
    it accepts a connection before it knows whether the destination does. `on_change` is called when `port_conflict`
    changes. `relay_port` is where the pod's rules redirect to.
    """

    def __init__(
        self,
        gate: SocketBroker,
        surroundings: PodNetworkSettings,
        pid: int,
        sockets: RelaySockets | None = None,
        on_change: Callable[[], None] = lambda: None,
        relay_port: int = RELAY_PORT,
    ) -> None:
        self._relay_port = relay_port
        self._gate = gate
        self._ip = surroundings.ip
        self._pid = pid
        self._settings = surroundings
        self._policy = surroundings.policy
        self._sockets = sockets
        self._on_change = on_change
        self._has_machine_ip = self._ip.startswith(_LOCALHOST)
        self._servers: dict[Address, ConnectionAcceptor] = {}
        self._ports: set[int] | None = set()  # None while one of them is not open on the machine
        self.port_conflict = ""
        """Says who has a port of the pod on the machine; "" if nobody has."""

    async def run(self) -> None:
        """Relays connections until cancelled; then they are closed. Raises OSError.

        It listens before its first `await`.
        """
        loop = asyncio.get_running_loop()
        async with ConnectionTasks() as tasks:
            with contextlib.ExitStack() as cleanup:
                datagrams = self._serve_outgoing_traffic(tasks, cleanup)
                udp_ports = PodUdpPortReader(self._pid, self._ip, cleanup)
                read_ports, read_ports_anew = self._port_readers(cleanup)
                dns_socket = self._gate.listen(socket.SOCK_DGRAM, (_ANYWHERE, self._relay_port))
                transport, _ = await loop.create_datagram_endpoint(
                    lambda: _DnsForwarder(tasks, self._settings), sock=dns_socket
                )
                cleanup.callback(transport.close)
                cleanup.callback(self._mirror_pod_ports, tasks, set())  # Without ports, this closes all listeners.
                if is_pod_or_service_address(self._ip):
                    serve_port_updates(self._ip, lambda: self._follow_ports(tasks, read_ports_anew()), tasks, cleanup)
                while True:
                    with contextlib.suppress(OSError):  # The ports stay as they are until the next look.
                        self._follow_ports(tasks, read_ports())
                        if datagrams:
                            ports = udp_ports.read() - {self._relay_port}
                            datagrams.update(self._settings.machine_addresses(ports, "UDP"))
                    # All pods poll at the same moment, because waking the process costs more than polling.
                    next_poll_s = (round(loop.time() / LOOK_EVERY_S) + 1) * LOOK_EVERY_S
                    await sleep(next_poll_s - loop.time())

    def _serve_outgoing_traffic(self, tasks: ConnectionTasks, cleanup: contextlib.ExitStack) -> PodDatagramRelay | None:
        outgoing = OutgoingConnections(self._ip, self._policy, tasks)
        datagrams = None
        if sockets := self._sockets:
            for relay_socket in sockets:
                cleanup.enter_context(relay_socket)
            datagrams = PodDatagramRelay(self._ip, sockets, self._policy, self._visible_ip)
            cleanup.callback(datagrams.close)
            loop = asyncio.get_running_loop()
            loop.add_reader(sockets.held, _relay_held_packets, sockets, outgoing, datagrams)
            cleanup.callback(loop.remove_reader, sockets.held)
        listener = self._gate.listen(socket.SOCK_STREAM, (_ANYWHERE, self._relay_port))
        cleanup.callback(ConnectionAcceptor(listener, outgoing.relay, tasks).close)
        return datagrams

    def _port_readers(self, cleanup: contextlib.ExitStack) -> tuple[ReadPorts, ReadPorts]:
        """Returns a reader for polling, and one that misses no change."""
        if self._sockets and tcp_listeners.is_supported():
            reader = PodPortReader(self._pid, self._ip, self._sockets.diag, cleanup)
            return reader.read, reader.read_anew
        read_ports = partial(listening_ports, self._pid)
        return read_ports, read_ports

    def _follow_ports(self, tasks: ConnectionTasks, listening: set[int]) -> None:
        ports = listening - {self._relay_port}
        if ports != self._ports:
            self._mirror_pod_ports(tasks, ports)

    def _mirror_pod_ports(self, tasks: ConnectionTasks, ports: set[int]) -> None:
        """Listens on the machine on the same ports as the pod. The next call tries again where that fails."""
        wanted = self._settings.machine_addresses(ports, "TCP")
        for address in self._servers.keys() - wanted.keys():
            self._servers.pop(address).close()
        conflicts = []
        for address in sorted(wanted.keys() - self._servers.keys()):
            port = wanted[address]
            try:
                listener = socket.create_server(address, backlog=BACKLOG)
            except OSError as error:
                # Several nodes may have this address for their pods with hostNetwork. The first pod answers there.
                if error.errno == errno.EADDRINUSE and not self._has_machine_ip:
                    name = f"port {port}" if address[0] == self._ip else f"hostPort for port {port}"
                    conflicts.append(f"the pod's {name} is in use by {port_owner(*address) or 'another program'}")
            else:
                self._servers[address] = ConnectionAcceptor(listener, partial(self._relay_inbound, port), tasks)
        self._ports = ports if self._servers.keys() == wanted.keys() else None
        conflict = "; ".join(conflicts)
        if conflict != self.port_conflict:
            self.port_conflict = conflict
            self._on_change()

    async def _relay_inbound(self, port: int, client: socket.socket, address: Address) -> None:
        client_ip, *_ = address
        entrance_ip, _ = client.getsockname()
        connecting = self._connect_inbound(port, client_ip, is_host_port=entrance_ip != self._ip)
        await relay_accepted_socket(client, connecting)

    async def _connect_inbound(self, port: int, client_ip: str, *, is_host_port: bool) -> RelayConnection:
        """Connects to the pod from the client's own address, which works as every address is local in its network."""
        require_spare_descriptors()
        if not self._policy.allows_incoming(client_ip, (self._ip, port), "TCP", is_host_port=is_host_port):
            raise ConnectionRefusedError("NetworkPolicies forbid the connection")
        connection = self._gate.create_socket(socket.SOCK_STREAM)
        if self._settings.is_node_ip:
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, held_handshakes.INCOMING)
        source_ip = self._visible_ip(client_ip)
        return await connect_socket(connection, (self._ip, port), CONNECT_TIMEOUT_S, source_ip=source_ip)

    def _visible_ip(self, client_ip: str) -> str:
        """Returns the address from which the pod sees a client. Servers trust localhost, which is the pod itself."""
        return MACHINE_IP if client_ip.startswith(_LOCALHOST) and not self._has_machine_ip else client_ip


def _relay_held_packets(sockets: RelaySockets, connections: OutgoingConnections, datagrams: PodDatagramRelay) -> None:
    for _ in range(_PACKETS_AT_ONCE_MAX):
        try:
            packet = sockets.held.recv(held_handshakes.PACKET_BYTES_MAX, socket.MSG_DONTWAIT)
        except OSError:  # BlockingIOError is one
            return
        if datagram := parse_datagram(packet):
            datagrams.send(datagram)
        else:
            connections.begin_handshake(packet, sockets)


class _DnsForwarder(asyncio.DatagramProtocol):
    """Forwards the DNS queries that are not held, such as those for a resolver at the machine's 127.0.0.53."""

    def __init__(self, tasks: ConnectionTasks, settings: PodNetworkSettings) -> None:
        self._tasks = tasks
        self._settings = settings
        self._transport: asyncio.DatagramTransport | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.DatagramTransport, transport)

    def datagram_received(self, data: bytes, client: Address) -> None:
        self._tasks.create_task(self._forward_query(data, client))

    async def _forward_query(self, question: bytes, client: Address) -> None:
        text = RESOLV_CONF.read_text(errors="replace") if RESOLV_CONF.exists() else ""
        nameservers = self._settings.nameservers or resolv.parse(text).nameservers
        ipv4_server = next((server for server in nameservers if ":" not in server), "")
        if not (
            ipv4_server and self._settings.policy.allows_outgoing(self._settings.ip, (ipv4_server, DNS_PORT), "UDP")
        ):
            return
        # Only the cluster's own server stands at another port for users other than root.
        port = reachable_port(ipv4_server, DNS_PORT) if is_pod_or_service_address(ipv4_server) else DNS_PORT
        loop = asyncio.get_running_loop()
        with contextlib.suppress(OSError), socket.socket(type=socket.SOCK_DGRAM) as connection:
            connection.setblocking(False)
            connection.connect((ipv4_server, port))
            connection.send(question)
            async with asyncio.timeout(_DNS_TIMEOUT_S):
                answer = await loop.sock_recv(connection, _DNS_ANSWER_BYTES_MAX)
            if self._transport and not self._transport.is_closing():
                self._transport.sendto(answer, client)
