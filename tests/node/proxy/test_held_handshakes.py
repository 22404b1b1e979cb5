"""A SYN that was held back is sent again as a packet that the kernel accepts."""

import socket
import struct

import pytest

from minik8s.node.proxy.held_handshakes import parse_syn

ADDRESSES = socket.inet_aton("10.5.255.1") + socket.inet_aton("198.18.0.9")
IP_HEADER = bytes.fromhex("4500 0028 0000 4000 4006 0000") + ADDRESSES


@pytest.mark.parametrize("data", [b"", b"odd"])
def test_syn_gets_the_checksum_that_its_link_has_left_out(data: bytes) -> None:
    segment = struct.pack("!HHIIBBHHH", 40000, 443, 0xDEADBEEF, 0, 0x50, 0x02, 64240, 0x1234, 0) + data
    syn = parse_syn(IP_HEADER + segment)
    assert syn
    assert (syn.client, syn.destination) == (("10.5.255.1", 40000), ("198.18.0.9", 443))

    covered = ADDRESSES + struct.pack("!HH", socket.IPPROTO_TCP, len(segment)) + syn.packet[len(IP_HEADER) :]
    total = sum(word for (word,) in struct.iter_unpack("!H", covered + bytes(len(covered) % 2)))
    assert (total & 0xFFFF) + (total >> 16) == 0xFFFF


def test_packet_without_a_whole_header_is_ignored() -> None:
    assert parse_syn(IP_HEADER + bytes(10)) is None
