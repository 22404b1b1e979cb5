"""Messages of ICMP have a checksum that their receiver accepts."""

import struct

import pytest

from minik8s.node.proxy.icmp_messages import encode_message


@pytest.mark.parametrize("body", [bytes(4), b"even", b"odd", b"\xff" * 8001], ids=["zeros", "even", "odd", "long"])
def test_words_of_a_message_add_up_to_all_ones(body: bytes) -> None:
    message = encode_message(bytes(2), body)
    total = sum(word for (word,) in struct.iter_unpack("!H", message + bytes(len(message) % 2)))
    assert (total & 0xFFFF) + (total >> 16) == 0xFFFF
