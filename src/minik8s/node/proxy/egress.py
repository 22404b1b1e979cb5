"""Relays connections from a rootless cluster to the outside, in user space.

One address stands for the machine's own name servers (name_servers.py), and one for the machine itself
(machine_address.py). udp_catch_all.py carries other UDP, and pings.py carries ping.
"""

import asyncio
import errno
import socket
from asyncio import sleep
from collections.abc import Mapping
from contextlib import ExitStack, closing, suppress

from prometheus_client import CollectorRegistry, Counter

from minik8s.kit.net.bytestream import enable_tcp_keepalive
from minik8s.kit.net.relay import (
    RelayConnection,
    connect_socket,
    parse_sockaddr,
    relay_accepted_socket,
)
from minik8s.kit.process.health import Check
from minik8s.kit.process.listener import ConnectionAcceptor, ConnectionTasks
from minik8s.kit.process.log import get_logger
from minik8s.kit.rootless.socket_broker import SocketBroker
from minik8s.kit.time.clock import Clock
from minik8s.node.proxy.held_handshakes import HandshakeHolder
from minik8s.node.proxy.machine_address import NO_MACHINE_ADDRESS, SPARE_LOOPBACK_IP, MachineAddress
from minik8s.node.proxy.name_servers import DNS_PORT, NameServerRelay, socket_address
from minik8s.node.proxy.pings import PingRelay
from minik8s.node.proxy.sockets import OWN_NETWORK, Address
from minik8s.node.proxy.udp_catch_all import UdpEgressForwarder
from minik8s.node.proxy.udp_forwarding import UdpFlows

log = get_logger(__name__)

CONNECT_TIMEOUT_S = 30.0
_REFRESH_S = 5.0
_NAMESERVER_TIMEOUT_S = 2.0  # Resolvers wait for 5 s, so the next server has a chance.
_SO_ORIGINAL_DST = 80  # <linux/netfilter_ipv4.h>: the original destination of a redirected connection
_SOCKADDR_IN_BYTES = 16


class EgressRelay:
    """Relays outgoing connections of a rootless cluster, which are redirected to `port`, to their destination.

    The broker `gate` opens sockets outside of the cluster's network namespace. The address `nameserver` stands for
    the machine's name servers.
    Clients behind `link`, which has the address of `machine`, get no answer before their destination has given one.
    """

    name = "egress"

    def __init__(
        self,
        port: int,
        gate: SocketBroker,
        *,
        clock: Clock,
        machine: MachineAddress = NO_MACHINE_ADDRESS,
        nameserver: str = "",
        link: str = "",
    ) -> None:
        self._link = link
        self._handshakes: HandshakeHolder | None = None
        self._nameserver = nameserver
        self._machine = machine
        self.registry = CollectorRegistry()
        self._port = port
        self._broker = gate
        self._clock = clock
        self._is_listening = False
        self._tasks = ConnectionTasks()
        self._connections = Counter(
            "minik8s_egress_connections", "Connections to the outside.", ["result"], registry=self.registry
        )

    def checks(self) -> Mapping[str, Check]:
        return {"listening": lambda: None if self._is_listening else "not listening yet"}

    async def run(self) -> None:
        """Relays until cancelled; then all connections end, unless the process retires. Raises OSError."""
        address = ("0.0.0.0", self._port)  # noqa: S104 (of a network that only this cluster uses)
        flows = UdpFlows(clock=self._clock)
        names = NameServerRelay(self._broker, clock=self._clock)
        catch_all = UdpEgressForwarder(
            flows, self._broker, clock=self._clock, machine=self._machine, nameserver=self._nameserver
        )
        try:
            async with self._tasks, asyncio.TaskGroup() as group:
                group.create_task(flows.run())
                # At other addresses, this port stays free for the responses of hosts outside (udp_catch_all.py).
                group.create_task(names.serve(OWN_NETWORK.listen(socket.SOCK_DGRAM, (self._nameserver, self._port))))
                group.create_task(PingRelay(self._broker, self._machine).run())
                listener = OWN_NETWORK.listen(socket.SOCK_STREAM, address)
                with closing(ConnectionAcceptor(listener, self._relay_client, self._tasks)), self._hold_handshakes():
                    self._is_listening = True
                    log.info("relaying connections to the outside", port=self._port)
                    await self._follow_machine(names, catch_all)
        finally:
            catch_all.close()

    def _hold_handshakes(self) -> ExitStack:
        """Returns the context during which they are held."""
        stack = ExitStack()
        if self._link and self._machine.ip:
            relay = (self._machine.ip, self._port)
            try:
                self._handshakes = HandshakeHolder(self._link, relay, self._connect_to_destination, self._tasks)
            except OSError as error:  # For example a kernel without packet sockets.
                log.warning("closed ports outside will accept connections, and then reset them", why=str(error))
            else:
                stack.callback(self._handshakes.close)
        return stack

    async def _follow_machine(self, names: NameServerRelay, catch_all: UdpEgressForwarder) -> None:
        """Follows the machine's name servers and address, which change with its network, until cancelled."""
        while True:
            try:
                names.servers = self._broker.nameservers()
            except OSError as error:
                if error.errno != errno.EMFILE:
                    raise
                log.warning("cannot ask for the machine's name servers; retrying", why=error.strerror)
            catch_all.refresh_servers()
            await sleep(_REFRESH_S)

    async def _relay_client(self, connection: socket.socket, address: Address) -> None:
        await relay_accepted_socket(connection, self._connect_to_original_destination(connection, address))

    async def _connect_to_original_destination(self, client: socket.socket, address: Address) -> RelayConnection:
        """Connects to where the client wanted to go before its connection was redirected. Raises OSError."""
        try:
            target = parse_sockaddr(client.getsockopt(socket.SOL_IP, _SO_ORIGINAL_DST, _SOCKADDR_IN_BYTES))
            if target == client.getsockname():
                raise ConnectionRefusedError("the connection would lead to the relay itself")
        except OSError:
            self._connections.labels("refused").inc()
            raise
        server = self._handshakes.take_server(address, target) if self._handshakes else None
        return server or await self._connect_to_destination(target)

    async def _connect_to_destination(self, target: Address) -> RelayConnection:
        """Connects to what an address stands for in the cluster. Raises OSError."""
        try:
            if target == (self._nameserver, DNS_PORT):
                server = await self._connect_to_nameserver()
            else:
                server = await self._connect(self._machine.translate(target, socket.SOCK_STREAM, self._broker))
        except OSError:  # TimeoutError is one
            self._connections.labels("refused").inc()
            raise
        self._connections.labels("relayed").inc()
        return server

    async def _connect_to_nameserver(self) -> RelayConnection:
        """Connects to the first of the machine's name servers that accepts. Raises OSError."""
        for server in self._broker.nameservers():
            with suppress(OSError):
                family, _ = socket_address(server)  # uvloop takes the scope of an address only as text.
                connection = self._broker.create_socket(socket.SOCK_STREAM, family)
                return await connect_socket(connection, (server, DNS_PORT), _NAMESERVER_TIMEOUT_S)
        raise ConnectionRefusedError("no name server of the machine accepts TCP")

    async def _connect(self, target: Address) -> RelayConnection:
        source_ip = SPARE_LOOPBACK_IP if target[0] == SPARE_LOOPBACK_IP else ""  # The kernel would take 127.0.0.1.
        connection = self._broker.create_socket(socket.SOCK_STREAM)
        server = await connect_socket(connection, target, CONNECT_TIMEOUT_S, source_ip=source_ip)
        if server.transport and not server.transport.is_closing():
            # The probes of a client end at this relay. They would never find that the destination is gone.
            enable_tcp_keepalive(server.transport)
        return server
