"""Forwards UDP from a rootless cluster to any destination outside.

In the cluster's network every address is local, so one socket gets all datagrams. The kernel reports the original
destination of each. For each destination a socket is bound to that address, so that responses have the right source.
udp_forwarding.py forwards them.
"""

import asyncio
import contextlib
import socket
from functools import partial

from minik8s.kit.net.relay import parse_sockaddr
from minik8s.kit.netlink import nft_scripts
from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock
from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.proxy.balancer import EndpointBalancer
from minik8s.node.proxy.icmp_messages import refuse
from minik8s.node.proxy.machine_address import NO_MACHINE_ADDRESS, MachineAddress
from minik8s.node.proxy.rules import FrontendRule
from minik8s.node.proxy.sockets import OWN_NETWORK, Address, SocketOpener
from minik8s.node.proxy.udp_forwarding import (
    BURST,
    DATAGRAM_BYTES_MAX,
    UdpFlows,
    UdpServiceForwarder,
    prepare_for_bursts,
)

log = get_logger(__name__)

# The rules go into the cluster's own table (cluster/plan/network.py). A DNS query of this network itself already has
# the relay's port here.
_RULES = """
add chain ip minik8s datagrams {{ type filter hook prerouting priority mangle; }}
flush chain ip minik8s datagrams
{name_server_rule}
add rule ip minik8s datagrams meta l4proto udp ct status ! dnat tproxy to {ip}:{port}
"""
_NAME_SERVER_RULE = "add rule ip minik8s datagrams ip daddr {ip} udp dport 53 accept"
_LISTENER_IP = "127.0.0.1"  # At all addresses, it would take its port from the sockets of all destinations.
# From <linux/in.h>.
_IP_TRANSPARENT = 19
_IP_ORIGDSTADDR = 20  # makes each datagram come with a control message that has its original destination
_ADDRESS_BYTES = 16  # of a sockaddr_in


class UdpEgressForwarder:
    """Forwards all outgoing UDP datagrams of a rootless cluster to their destinations.

    `world` opens sockets in the network of the destinations. The queries to `nameserver` are left to name_servers.py.
    """

    def __init__(
        self,
        flows: UdpFlows,
        world: SocketOpener,
        *,
        clock: Clock,
        machine: MachineAddress = NO_MACHINE_ADDRESS,
        nameserver: str = "",
    ) -> None:
        """Opens the socket, and loads the rules that redirect datagrams to it. Raises OSError."""
        self._flows = flows
        self._world = world
        self._clock = clock
        self._machine = machine
        self._servers: dict[Address, UdpServiceForwarder] = {}
        self._listener = _open_listener()
        asyncio.get_running_loop().add_reader(self._listener, self._receive_from_clients)
        _, port = self._listener.getsockname()
        try:
            nft_scripts.load(catching_rules(port, nameserver))
        except OSError as error:  # For example a kernel without the module nft_tproxy.
            log.warning("outgoing UDP is limited to queries to the machine's name servers", why=str(error))

    def refresh_servers(self) -> None:
        """Closes the sockets of destinations without flows, and leads those to the machine to its present address."""
        used = self._flows.servers_with_flows()
        for target in [target for target, server in self._servers.items() if server not in used]:
            self._servers.pop(target).close()
        for target, server in self._servers.items():
            with contextlib.suppress(OSError):  # For example too many open files.
                server.update(self._rule_for_destination(target))

    def close(self) -> None:
        for server in self._servers.values():
            server.close()
        asyncio.get_running_loop().remove_reader(self._listener)
        self._listener.close()

    def _receive_from_clients(self) -> None:
        for _ in range(BURST):
            try:
                data, control, _, client = self._listener.recvmsg(DATAGRAM_BYTES_MAX, socket.CMSG_SPACE(_ADDRESS_BYTES))
            except OSError:  # BlockingIOError is one
                return
            # For example too many open files: the datagram is dropped, as in networks.
            with contextlib.suppress(OSError):
                _, _, destination = control[0]
                self._server_for_destination(parse_sockaddr(destination)).forward_to_endpoint(data, client)

    def _server_for_destination(self, target: Address) -> UdpServiceForwarder:
        """Returns the forwarder for a destination, and opens it on first use. Raises OSError."""
        if target not in self._servers:
            balancer = EndpointBalancer(self._rule_for_destination(target), clock=self._clock)
            listener = OWN_NETWORK.listen(socket.SOCK_DGRAM, target)
            self._servers[target] = UdpServiceForwarder(listener, balancer, self._flows, self._world)
            self._servers[target].on_closed_port = partial(refuse, destination=target)
            self._servers[target].keeps_ports = True  # STUN tells one server's view of that port to other peers.
        return self._servers[target]

    def _rule_for_destination(self, target: Address) -> FrontendRule:
        """Raises OSError."""
        endpoint = ServiceEndpoint(*self._machine.translate(target, socket.SOCK_DGRAM, self._world))
        return FrontendRule("anywhere", (endpoint,))


def catching_rules(port: int, nameserver: str) -> str:
    """Returns the script that leads datagrams to the socket at `port`. `nameserver` may be ""."""
    name_server_rule = _NAME_SERVER_RULE.format(ip=nameserver) if nameserver else ""
    return _RULES.format(ip=_LISTENER_IP, port=port, name_server_rule=name_server_rule)


def _open_listener() -> socket.socket:
    listener = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    try:
        for option in (_IP_TRANSPARENT, _IP_ORIGDSTADDR):
            listener.setsockopt(socket.SOL_IP, option, 1)
        listener.bind((_LISTENER_IP, 0))
        prepare_for_bursts(listener)
    except OSError:
        listener.close()
        raise
    return listener
