"""Answers a ping that leaves a rootless cluster when its destination has answered, for the relay in egress.py.

In the relay's network every address is local, so a raw socket gets all pings, which the kernel is told to ignore. The
relay repeats each with a socket of the machine. That needs no root if `net.ipv4.ping_group_range` has the user's group.
"""

import asyncio
import socket

from minik8s.kit.rootless.socket_broker import SocketBroker
from minik8s.node.proxy.datagram_requests import serve_requests
from minik8s.node.proxy.icmp_messages import ECHO_REQUEST, answer_ping
from minik8s.node.proxy.machine_address import MachineAddress
from minik8s.node.proxy.sockets import Address

_PATIENCE_S = 10.0
_DESTINATION = slice(16, 20)  # in the header of IPv4


class PingRelay:
    """Passes pings on through the machine's network, in which `broker` opens sockets."""

    def __init__(self, broker: SocketBroker, machine: MachineAddress) -> None:
        self._broker = broker
        self._machine = machine

    async def run(self) -> None:
        """Serves until cancelled. Raises OSError."""
        await serve_requests(socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP), self._answer)

    async def _answer(self, packet: bytes, client: Address) -> None:
        header_words = packet[0] & 0xF
        request = packet[4 * header_words :]
        if not request.startswith(ECHO_REQUEST):
            return
        destination_ip = socket.inet_ntoa(packet[_DESTINATION])
        with self._broker.create_socket(socket.SOCK_DGRAM, protocol=socket.IPPROTO_ICMP) as connection:
            connection.setblocking(False)
            connection.connect(self._machine.translate((destination_ip, 0), socket.SOCK_DGRAM, self._broker))
            connection.send(request)
            async with asyncio.timeout(_PATIENCE_S):
                await asyncio.get_running_loop().sock_recv(connection, len(request))
        answer_ping(request, client_ip=client[0], destination_ip=destination_ip)
