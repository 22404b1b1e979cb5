"""Changes the network of this process through netlink(7), so that no program such as `ip` has to be installed.

It imports only the standard library: every pod runs it, and pyroute2 would add 0.15 s of CPU time and 23 MiB to each.
"""

import os
import socket
import struct
from collections.abc import Sequence
from typing import NamedTuple

# The flags of requests.
ACKNOWLEDGE = 0x4
REPLACE = 0x100
CREATE = 0x400
APPEND = 0x800

_REQUEST = 0x1
_HEADER = struct.Struct("=IHH8x")  # struct nlmsghdr: length, type, flags
_ATTRIBUTE = struct.Struct("=HH")  # struct nlattr: length, type
_RESPONSE_BYTES_MAX = 8192
_TIMEOUT_S = 10.0

_RTM_NEWLINK = 16
_RTM_NEWROUTE = 24
_LINK = struct.Struct("=4xiII")  # struct ifinfomsg: index, flags, the flags that change
_ROUTE = struct.Struct("=BB2xBBBB4x")  # struct rtmsg: family, prefix length, table, origin, scope, type
_LOOPBACK_INDEX = 1
_IFF_UP = 0x1
_IFLA_GSO_MAX_SEGS = 40
_RT_TABLE_LOCAL = 255
_RTPROT_BOOT = 3
_RT_SCOPE_HOST = 254
_RTN_LOCAL = 2
_RTA_DST = 1
_RTA_OIF = 4
_RTA_PREFSRC = 7


class NetlinkRequest(NamedTuple):
    """A message to the kernel."""

    type: int
    flags: int
    body: bytes


def set_loopback_up() -> None:
    """Does what `ip link set lo up gso_max_segs 1` does: a packet socket then sees single datagrams. Raises OSError."""
    link = _LINK.pack(_LOOPBACK_INDEX, _IFF_UP, _IFF_UP) + attribute(_IFLA_GSO_MAX_SEGS, struct.pack("=I", 1))
    send(socket.NETLINK_ROUTE, [NetlinkRequest(_RTM_NEWLINK, ACKNOWLEDGE, link)])


def add_local_route(ip: str, prefix_length: int, source: str) -> None:
    """Does what `ip route replace local IP/LENGTH dev lo src SOURCE` does. Raises OSError."""
    route = _ROUTE.pack(socket.AF_INET, prefix_length, _RT_TABLE_LOCAL, _RTPROT_BOOT, _RT_SCOPE_HOST, _RTN_LOCAL)
    route += attribute(_RTA_DST, socket.inet_aton(ip)) + attribute(_RTA_OIF, struct.pack("=I", _LOOPBACK_INDEX))
    route += attribute(_RTA_PREFSRC, socket.inet_aton(source))
    send(socket.NETLINK_ROUTE, [NetlinkRequest(_RTM_NEWROUTE, ACKNOWLEDGE | CREATE | REPLACE, route)])


def attribute(type_: int, value: bytes | str) -> bytes:
    """Encodes one attribute, with its padding."""
    if isinstance(value, str):
        value = value.encode() + b"\0"
    return _ATTRIBUTE.pack(_ATTRIBUTE.size + len(value), type_) + value + bytes(-len(value) % 4)


def send(protocol: int, requests: Sequence[NetlinkRequest]) -> None:
    """Sends requests together, and waits for those with ACKNOWLEDGE. Raises the first error as OSError."""
    messages = [
        _HEADER.pack(_HEADER.size + len(body), type_, _REQUEST | flags) + body for type_, flags, body in requests
    ]
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, protocol) as kernel:
        kernel.settimeout(_TIMEOUT_S)
        kernel.send(b"".join(messages))
        for request in requests:
            if request.flags & ACKNOWLEDGE:
                (negative_errno,) = struct.unpack_from("=i", kernel.recv(_RESPONSE_BYTES_MAX), _HEADER.size)
                if negative_errno:
                    raise OSError(-negative_errno, os.strerror(-negative_errno))
