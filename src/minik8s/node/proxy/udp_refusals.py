"""Tells a client that the port to which it has sent a datagram is closed, in the name of the destination (RFC 792)."""

import socket
import struct
from contextlib import suppress

from minik8s.node.proxy.sockets import Address

_PORT_UNREACHABLE = bytes((3, 3))  # the type and the code of ICMP
_IP_VERSION_AND_LENGTH = 0x45
_IP_AND_UDP_HEADER_BYTES = 28


def refuse(client: Address, destination: Address) -> None:
    """Sends the message. The destination's address must be local. It may be lost, as in networks."""
    with suppress(OSError), socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP) as sender:
        sender.bind((destination[0], 0))
        sender.sendto(_port_unreachable(client, destination), socket.MSG_DONTWAIT, (client[0], 0))


def _port_unreachable(client: Address, destination: Address) -> bytes:
    """Returns the message. It quotes the headers of a datagram, by which the client's kernel finds the socket."""
    ip_header = struct.pack("!BxH5xB2x", _IP_VERSION_AND_LENGTH, _IP_AND_UDP_HEADER_BYTES, socket.IPPROTO_UDP)
    ip_header += socket.inet_aton(client[0]) + socket.inet_aton(destination[0])
    body = bytes(4) + ip_header + struct.pack("!HH4x", client[1], destination[1])
    checksum = -int.from_bytes(_PORT_UNREACHABLE + body) % 0xFFFF  # RFC 1071
    return _PORT_UNREACHABLE + checksum.to_bytes(2) + body
