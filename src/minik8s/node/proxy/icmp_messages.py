"""Sends messages of ICMP (RFC 792) to a client in the name of its destination, whose address must be local.

They may be lost, as in networks.
"""

import errno
import socket
import struct
from contextlib import suppress

from minik8s.node.proxy.sockets import Address

# the type and the code
ECHO_REQUEST = bytes((8, 0))
_ECHO_REPLY = bytes((0, 0))
_PORT_UNREACHABLE = bytes((3, 3))
UNREACHABLE = frozendict({errno.ENETUNREACH: bytes((3, 0)), errno.EHOSTUNREACH: bytes((3, 1))})  # by the client's error
_BODY = slice(4, None)  # It follows them and the checksum.
_IP_VERSION_AND_LENGTH = 0x45
_IP_AND_UDP_HEADER_BYTES = 28
_QUOTED_BYTES_MAX = 548  # RFC 1812


def refuse(client: Address, destination: Address) -> None:
    """Tells a client that the port to which it has sent a datagram is closed."""
    # The message quotes the headers of a datagram, by which the client's kernel finds the socket.
    ip_header = struct.pack("!BxH5xB2x", _IP_VERSION_AND_LENGTH, _IP_AND_UDP_HEADER_BYTES, socket.IPPROTO_UDP)
    ip_header += socket.inet_aton(client[0]) + socket.inet_aton(destination[0])
    body = bytes(4) + ip_header + struct.pack("!HH4x", client[1], destination[1])
    _send(_PORT_UNREACHABLE, body, source_ip=destination[0], client_ip=client[0])


def report_unreachable(packet: bytes, error_number: int, *, client_ip: str, destination_ip: str) -> None:
    """Lets the socket that has sent an IP packet fail with one of the errors in UNREACHABLE."""
    _send(
        UNREACHABLE[error_number], bytes(4) + packet[:_QUOTED_BYTES_MAX], source_ip=destination_ip, client_ip=client_ip
    )


def answer_ping(request: bytes, *, client_ip: str, destination_ip: str) -> None:
    """Sends the reply to an echo request."""
    _send(_ECHO_REPLY, request[_BODY], source_ip=destination_ip, client_ip=client_ip)


def encode_message(kind: bytes, body: bytes) -> bytes:
    """Returns a message with its checksum."""
    total = int.from_bytes(kind + body + bytes(len(body) % 2))
    checksum = -total % 0xFFFF if total else 0xFFFF  # RFC 1071
    return kind + checksum.to_bytes(2) + body


def _send(kind: bytes, body: bytes, *, source_ip: str, client_ip: str) -> None:
    with suppress(OSError), socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP) as sender:
        sender.bind((source_ip, 0))
        sender.sendto(encode_message(kind, body), socket.MSG_DONTWAIT, (client_ip, 0))
