"""The types of the values in rules and sets, with the numbers by which `nft list` knows them. Pure."""

import socket
import sys
from collections.abc import Mapping, Sequence
from ipaddress import ip_network
from typing import NamedTuple

_TYPE_ID_BITS = 6


class NftType(NamedTuple):
    """A type of nftables. Its methods raise ValueError for a text that is no value of it."""

    id: int
    size_bytes: int
    is_native: bool = False  # whether it has the machine's byte order
    names: Mapping[str, int] = frozendict()
    is_bitmask: bool = False

    def pack(self, text: str) -> bytes:
        """Returns the bytes of a single value."""
        if family := _ADDRESS_FAMILIES.get(self.id):
            try:
                return socket.inet_pton(family, text)
            except OSError:
                raise ValueError(f"{text!r} is no address of this family") from None
        if self.id == LINK_NAME.id:
            return self._pack_link_name(text)
        number = 0
        for word in text.split(",") if self.is_bitmask else [text]:
            number |= self.names[word] if word in self.names else int(word, 0)
        if not 0 <= number < 256**self.size_bytes:
            raise ValueError(f"{text} is out of range")
        return number.to_bytes(self.size_bytes, sys.byteorder if self.is_native else "big")

    def bounds(self, text: str) -> tuple[bytes, bytes]:
        """Returns the first and the last value of a network, a range or a single value."""
        if "/" in text and self.id in _ADDRESS_FAMILIES:
            network = ip_network(text, strict=False)
            return self.pack(str(network[0])), self.pack(str(network[-1]))
        if "-" not in text or text in self.names or self.id == LINK_NAME.id:
            value = self.pack(text)
            return value, value
        first, last = map(self.pack, text.split("-", maxsplit=1))
        if self.in_network_order(first) > self.in_network_order(last):
            raise ValueError(f"the range {text} is empty")
        return first, last

    def in_network_order(self, value: bytes) -> bytes:
        """Returns a packed value in the order in which the kernel can compare it, byte by byte."""
        return value[::-1] if self.is_native and sys.byteorder == "little" else value

    def _pack_link_name(self, text: str) -> bytes:
        name = text[1:-1].encode()
        if text != f'"{text[1:-1]}"' or not 0 < len(name) < self.size_bytes or b"*" in name or b'"' in name:
            raise ValueError(f"{text} is no name of a link in quotes")
        return name.ljust(self.size_bytes, b"\0")


INTEGER = NftType(4, 4, is_native=True)
IPV4_ADDRESS = NftType(7, 4)
IPV6_ADDRESS = NftType(8, 16)
PROTOCOL = NftType(12, 1, names=frozendict(icmp=1, tcp=6, udp=17, icmpv6=58, sctp=132))
PORT = NftType(13, 2)
TCP_FLAGS = NftType(15, 1, names=frozendict(syn=0x02, ack=0x10), is_bitmask=True)
MARK = NftType(19, 4, is_native=True)
LINK_INDEX = NftType(20, 4, is_native=True)
FLOW_STATE = NftType(26, 4, is_native=True, names=frozendict(established=2, related=4, new=8), is_bitmask=True)
FLOW_STATUS = NftType(28, 4, is_native=True, names=frozendict(dnat=32), is_bitmask=True)
ICMPV6_TYPE = NftType(
    29, 1, names=frozendict({"packet-too-big": 2, "nd-neighbor-solicit": 135, "nd-neighbor-advert": 136})
)
LINK_GROUP = NftType(35, 4, is_native=True)
LINK_NAME = NftType(41, 16)

SET_TYPES = frozendict(
    ipv4_addr=IPV4_ADDRESS, ipv6_addr=IPV6_ADDRESS, inet_proto=PROTOCOL, inet_service=PORT, devgroup=LINK_GROUP
)
"""The types that a named set can have."""

_ADDRESS_FAMILIES = frozendict({IPV4_ADDRESS.id: socket.AF_INET, IPV6_ADDRESS.id: socket.AF_INET6})


def concatenate(values: Sequence[bytes]) -> bytes:
    """Returns the bytes of `A . B`, in which each part fills whole registers."""
    return values[0] if len(values) == 1 else b"".join(value + bytes(-len(value) % 4) for value in values)


def concatenated_size(types: Sequence[NftType]) -> int:
    """Returns the number of those bytes."""
    return len(concatenate([bytes(type_.size_bytes) for type_ in types]))


def concatenated_id(types: Sequence[NftType]) -> int:
    """Returns the number of the type `A . B`."""
    return sum(type_.id << _TYPE_ID_BITS * index for index, type_ in enumerate(reversed(types)))


def split_id(number: int) -> list[NftType]:
    """Returns the parts of the type of a named set. Raises ValueError."""
    types: list[NftType] = []
    while number:
        number, last_id = divmod(number, 1 << _TYPE_ID_BITS)
        last = next((type_ for type_ in SET_TYPES.values() if type_.id == last_id), None)
        if last is None:
            raise ValueError(f"the set has the unknown type {last_id}")
        types.insert(0, last)
    return types
