"""Reads from /proc at which addresses the UDP sockets of this process's network are bound."""

import sys
from ipaddress import IPv4Address, IPv6Address, ip_address
from pathlib import Path

_TABLES = (Path("/proc/net/udp"), Path("/proc/net/udp6"))  # A kernel without IPv6 lacks the second.


def list_bound_ips(port: int) -> set[str]:
    """Returns the IPv4 addresses at which sockets have a port, also as mapped addresses of IPv6. Raises OSError."""
    ips = set()
    for table in filter(Path.exists, _TABLES):
        for line in table.read_text().splitlines()[1:]:
            address, number = line.split()[1].split(":")
            if int(number, 16) == port and (ip := _ipv4_address(address)):
                ips.add(str(ip))
    return ips


def _ipv4_address(text: str) -> IPv4Address | None:
    """The kernel prints an address as words of 32 bits, each in the machine's byte order."""
    words = (int(text[start : start + 8], 16) for start in range(0, len(text), 8))
    ip = ip_address(b"".join(word.to_bytes(4, sys.byteorder) for word in words))
    return ip.ipv4_mapped if isinstance(ip, IPv6Address) else ip
