"""Loads small, fixed tables for IPv4 into nftables, without the program `nft`.

A rule is a sum of the expressions below, such as `is_protocol(IPPROTO_UDP) + REJECT`. The numbers of attributes and
their values are those of linux/netfilter/nf_tables.h.
"""

import socket
import struct
from collections.abc import Sequence
from typing import NamedTuple

from minik8s.kit.linux import netlink
from minik8s.kit.linux.netlink import NetlinkRequest, attribute

# Hooks.
INPUT = 1
OUTPUT = 3

_NETLINK_NETFILTER = 12
_SUBSYSTEM = 10
_BATCH_BEGIN = 16
_BATCH_END = 17
_NEW_TABLE = 0
_DELETE_TABLE = 2
_NEW_CHAIN = 3
_NEW_RULE = 6
_SUBSYSTEM_HEADER = struct.Struct("!BxH")  # struct nfgenmsg: family, and the subsystem of a batch

_VERDICT_REGISTER = 0
_REGISTER = 1  # One is enough, as each value is used by the next expression.
_NETWORK_HEADER = 1
_TRANSPORT_HEADER = 2
_META_MARK = 3
_META_L4PROTO = 16
_CT_DIRECTION = 1


class BaseChain(NamedTuple):
    """A chain that the kernel calls at a hook. It accepts what none of its rules decides."""

    name: str
    type: str  # filter or nat
    hook: int
    priority: int
    rules: Sequence[bytes]


def add_table(table: str, chains: Sequence[BaseChain]) -> None:
    """Adds a table in one transaction. Raises OSError."""
    flags = netlink.CREATE | netlink.APPEND
    requests = [_request(_NEW_TABLE, flags, _attributes({1: table}))]
    for chain in chains:
        hook = _attributes({1: chain.hook, 2: chain.priority})
        requests.append(_request(_NEW_CHAIN, flags, _attributes({1: table, 3: chain.name, 4: hook, 7: chain.type})))
        for rule in chain.rules:
            requests.append(_request(_NEW_RULE, flags, _attributes({1: table, 2: chain.name, 4: rule})))
    _commit(requests)


def delete_table(table: str) -> None:
    """Deletes a table with its chains. Raises OSError."""
    _commit([_request(_DELETE_TABLE, 0, _attributes({1: table}))])


def is_protocol(number: int) -> bytes:
    """Returns `meta l4proto NUMBER`."""
    return _expression("meta", {1: _REGISTER, 2: _META_L4PROTO}) + _equals(bytes([number]))


def has_destination(ip: str, prefix_bytes: int = 4) -> bytes:
    """Returns `ip daddr IP`, for the first bytes of the address."""
    return _load(_NETWORK_HEADER, offset=16, length=prefix_bytes) + _equals(socket.inet_aton(ip)[:prefix_bytes])


def has_destination_port(port: int) -> bytes:
    """Returns `th dport PORT`."""
    return _load(_TRANSPORT_HEADER, offset=2, length=2) + _equals(port.to_bytes(2))


def has_icmp_type(number: int) -> bytes:
    """Returns `icmp type NUMBER`."""
    return is_protocol(socket.IPPROTO_ICMP) + _load(_TRANSPORT_HEADER, offset=0, length=1) + _equals(bytes([number]))


def has_tcp_flags(flags: int, *, among: int) -> bytes:
    """Returns `tcp flags & AMONG == FLAGS`."""
    mask = _expression("bitwise", {1: _REGISTER, 2: _REGISTER, 3: 1, 4: _data(bytes([among])), 5: _data(b"\0")})
    flags_byte = _load(_TRANSPORT_HEADER, offset=13, length=1)
    return is_protocol(socket.IPPROTO_TCP) + flags_byte + mask + _equals(bytes([flags]))


def has_mark(mark: int) -> bytes:
    """Returns `meta mark MARK`."""
    return _expression("meta", {1: _REGISTER, 2: _META_MARK}) + _equals(struct.pack("=I", mark))


def set_mark(mark: int) -> bytes:
    """Returns `meta mark set MARK`."""
    return _constant(struct.pack("=I", mark)) + _expression("meta", {2: _META_MARK, 3: _REGISTER})


def redirect_to(port: int) -> bytes:
    """Returns `redirect to :PORT`."""
    return _constant(port.to_bytes(2)) + _expression("redir", {1: _REGISTER})


def _load(header: int, *, offset: int, length: int) -> bytes:
    return _expression("payload", {1: _REGISTER, 2: header, 3: offset, 4: length})


def _constant(value: bytes) -> bytes:
    return _expression("immediate", {1: _REGISTER, 2: _data(value)})


def _equals(value: bytes) -> bytes:
    return _expression("cmp", {1: _REGISTER, 2: 0, 3: _data(value)})


def _verdict(code: int) -> bytes:
    return _expression("immediate", {1: _VERDICT_REGISTER, 2: _attributes({2: _attributes({1: code})})})


def _data(value: bytes) -> bytes:
    return attribute(1, value)


def _expression(name: str, attributes: dict[int, int | str | bytes]) -> bytes:
    return attribute(1, _attributes({1: name, 2: _attributes(attributes)}))


def _attributes(values: dict[int, int | str | bytes]) -> bytes:
    return b"".join(
        attribute(type_, value.to_bytes(4, signed=True) if isinstance(value, int) else value)
        for type_, value in values.items()
    )


def _request(type_: int, flags: int, attributes: bytes) -> NetlinkRequest:
    body = _SUBSYSTEM_HEADER.pack(socket.AF_INET, 0) + attributes
    return NetlinkRequest(_SUBSYSTEM << 8 | type_, netlink.ACKNOWLEDGE | flags, body)


def _commit(requests: Sequence[NetlinkRequest]) -> None:
    batch = _SUBSYSTEM_HEADER.pack(socket.AF_UNSPEC, _SUBSYSTEM)
    begin, end = NetlinkRequest(_BATCH_BEGIN, 0, batch), NetlinkRequest(_BATCH_END, 0, batch)
    netlink.send(_NETLINK_NETFILTER, [begin, *requests, end])


DROP = _verdict(0)
ACCEPT = _verdict(1)
NOTRACK = _expression("notrack", {})
REJECT = _expression("reject", {1: 0, 2: b"\3"})  # with ICMP's "port unreachable"
RESET = _expression("reject", {1: 1})  # only after `is_protocol(IPPROTO_TCP)`
IS_REPLY = _expression("ct", {1: _REGISTER, 2: _CT_DIRECTION}) + _equals(b"\1")
