"""Asks the kernel about nftables without starting `nft`, for questions that are asked often."""

import os
import socket
import struct

from minik8s.kit.linux.netlink import attribute

_NETFILTER = 12  # the protocol of the socket
_NFTABLES = 10  # its subsystem
_GET_CHAIN = 4
_GET_GENERATION = 16
_ERROR = 2
_REQUEST = 1
_CHAIN_TABLE = 1
_CHAIN_NAME = 3
_HEADER = struct.Struct("=IHHII")  # length, type, flags, sequence number, port
_SUBSYSTEM_HEADER = struct.Struct("=B3x")  # the IP family
_ATTRIBUTE = struct.Struct("=HH")  # length, type


def read_generation() -> int | None:
    """Returns a number that each transaction in this network namespace raises by one; None if it cannot be read."""
    try:
        attributes = _request(_GET_GENERATION, socket.AF_UNSPEC)
    except OSError:
        return None
    return int.from_bytes(attributes[_ATTRIBUTE.size : _ATTRIBUTE.size + 4], "big")


def has_chain(table: str, chain: str) -> bool:
    """Returns whether a table for IPv4 has a chain. Raises OSError."""
    try:
        _request(_GET_CHAIN, socket.AF_INET, attribute(_CHAIN_TABLE, table) + attribute(_CHAIN_NAME, chain))
    except FileNotFoundError:
        return False
    return True


def _request(message: int, family: int, attributes: bytes = b"") -> bytes:
    """Returns the attributes of the response, which the kernel has queued when `send` returns. Raises OSError."""
    body = _SUBSYSTEM_HEADER.pack(family) + attributes
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETFILTER) as kernel:
        kernel.settimeout(1.0)
        kernel.send(_HEADER.pack(_HEADER.size + len(body), _NFTABLES << 8 | message, _REQUEST, 1, 0) + body)
        response = kernel.recv(8192)
    if _HEADER.unpack_from(response)[1] == _ERROR:
        code = -struct.unpack_from("=i", response, _HEADER.size)[0]
        raise OSError(code, os.strerror(code))
    return response[_HEADER.size + _SUBSYSTEM_HEADER.size :]
