"""Holds back the first packet (SYN) of each TCP connection that leaves a pod, until its destination has answered.

Otherwise the pod's relay would accept every connection, and all ports would look open. pod_rules.py drops each SYN
after a packet socket has copied it. The runtime connects to the destination, and sends the SYN again with a mark that
says whether the kernel accepts or refuses it.
"""

import ctypes
import socket
import struct
from contextlib import suppress
from typing import NamedTuple

Address = tuple[str, int]

# The marks of packets.
HELD = 0x6D380001
ACCEPTED = 0x6D380002
REFUSED = 0x6D380003
INCOMING = 0x6D380004  # of the relay's connections into a pod, which are neither held nor redirected

PACKET_BYTES_MAX = 65535
_ETH_P_IP = 0x0800
_SO_ATTACH_FILTER = 26
_ONLY_HELD_PACKETS = (  # in classic BPF
    (0x20, 0, 0, 0xFFFFF014),  # Load the packet's mark.
    (0x15, 0, 1, HELD),  # Skip one instruction if it is another one.
    (0x06, 0, 0, PACKET_BYTES_MAX),  # Keep the packet.
    (0x06, 0, 0, 0),  # Ignore it.
)
_SOURCE = slice(12, 16)  # in the header of IPv4
_DESTINATION = slice(16, 20)
_CHECKSUM = slice(16, 18)  # in that of TCP


class HeldSyn(NamedTuple):
    """The first packet of a connection, and the ends of that connection."""

    source_port: int
    destination: Address
    packet: bytes


def open_receiver() -> socket.socket:
    """Returns a socket that gets the held packets of this process's network. Raises OSError."""
    instructions = [struct.pack("HBBI", *instruction) for instruction in _ONLY_HELD_PACKETS]
    program = ctypes.create_string_buffer(b"".join(instructions))
    receiver = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM)
    option = struct.pack("HP", len(_ONLY_HELD_PACKETS), ctypes.addressof(program))
    receiver.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, option)
    receiver.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2**20)  # If it is full, clients repeat their packets.
    receiver.bind(("lo", _ETH_P_IP))
    return receiver


def open_sender(mark: int) -> socket.socket:
    """Returns a socket for `release`, whose packets are ACCEPTED or REFUSED. Raises OSError."""
    sender = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)
    sender.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, mark)
    return sender


def parse_syn(packet: bytes) -> HeldSyn | None:
    """Reads a packet from the receiver; None if it is too short. Adds the checksum, which loopback leaves out."""
    header_words = int.from_bytes(packet[:1]) & 0xF  # The low half of the first byte is the length of IPv4's header.
    header = packet[: 4 * header_words]
    segment = bytearray(packet[len(header) :])
    if len(header) < _DESTINATION.stop or len(segment) < _CHECKSUM.stop:
        return None

    segment[_CHECKSUM] = bytes(2)
    pseudo_header = header[_SOURCE] + header[_DESTINATION] + struct.pack("!HH", socket.IPPROTO_TCP, len(segment))
    # The one's complement sum of the 16-bit words is the remainder of all data, as one number, by 0xFFFF (RFC 1071).
    data_as_number = int.from_bytes(pseudo_header + segment + bytes(len(segment) % 2))
    segment[_CHECKSUM] = (-data_as_number % 0xFFFF).to_bytes(2)

    source_port, destination_port = struct.unpack_from("!HH", segment)
    destination = (socket.inet_ntoa(header[_DESTINATION]), destination_port)
    return HeldSyn(source_port, destination, header + segment)


def release(syn: HeldSyn, sender: socket.socket) -> None:
    """Sends a held packet again. If that fails, the client repeats it."""
    with suppress(OSError):
        sender.sendto(syn.packet, socket.MSG_DONTWAIT, syn.destination)
