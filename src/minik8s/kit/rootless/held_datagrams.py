"""Reads the UDP datagrams that leave a pod, and builds those that enter it. Pure.

pod_rules.py holds them like the packets of held_handshakes.py, and they use the same sockets. A datagram that is sent
as ACCEPTED reaches the pod's program. One that is sent again as REFUSED gives its sender an error.
"""

import socket
import struct
from typing import NamedTuple

Address = tuple[str, int]

_IP_HEADER = struct.Struct("!B7xBB2x4s4s")  # version and length, time to live, protocol, source, destination
_UDP_HEADER = struct.Struct("!HHH2x")  # source port, destination port, length. The checksum is optional.
_PLAIN_IPV4 = 0x45  # version 4, with a header of five words
_TIME_TO_LIVE = 64


class PodDatagram(NamedTuple):
    """A datagram with the addresses that it has in the pod's network."""

    source: Address
    destination: Address
    data: bytes

    def to_packet(self) -> bytes:
        """Returns the packet for a raw socket, which adds the length and the checksum of IP."""
        (source_ip, source_port), (ip, port) = self.source, self.destination
        addresses = socket.inet_aton(source_ip), socket.inet_aton(ip)
        ip_header = _IP_HEADER.pack(_PLAIN_IPV4, _TIME_TO_LIVE, socket.IPPROTO_UDP, *addresses)
        return ip_header + _UDP_HEADER.pack(source_port, port, _UDP_HEADER.size + len(self.data)) + self.data


def parse_datagram(packet: bytes) -> PodDatagram | None:
    """Reads a held packet; None if it is no datagram."""
    header_bytes = 4 * (int.from_bytes(packet[:1]) & 0xF)
    if len(packet) < max(header_bytes, _IP_HEADER.size) + _UDP_HEADER.size:
        return None
    _, _, protocol, source_ip, ip = _IP_HEADER.unpack_from(packet)
    if protocol != socket.IPPROTO_UDP:
        return None
    source_port, port, _ = _UDP_HEADER.unpack_from(packet, header_bytes)
    data = packet[header_bytes + _UDP_HEADER.size :]
    return PodDatagram((socket.inet_ntoa(source_ip), source_port), (socket.inet_ntoa(ip), port), data)
