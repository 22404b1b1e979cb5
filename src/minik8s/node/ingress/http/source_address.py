"""Connects to pods from the controller's own address, by which NetworkPolicies tell it from other programs."""

import asyncio
import socket
from collections.abc import Mapping
from ipaddress import IPv4Network, IPv6Network, ip_address

from minik8s.kit.process.log import get_logger
from minik8s.kit.rootless.port_owners import refuse_foreign_port

log = get_logger(__name__)

_IP_BIND_ADDRESS_NO_PORT = 24  # Without it, connections to different endpoints could not share a source port.

SourceAddresses = Mapping[IPv4Network | IPv6Network, str]
"""The source address for the endpoints in each network."""


def source_address_for(ip: str, sources: SourceAddresses) -> str:
    """Returns the source address for an endpoint; "" if the kernel is to choose it."""
    return next((source for network, source in sources.items() if ip_address(ip) in network), "")


def usable_source_addresses(sources: SourceAddresses) -> SourceAddresses:
    """Returns the addresses that this machine has. A cluster that was upgraded gets them at its next start."""
    usable = {}
    for network, source in sources.items():
        try:
            socket_for(source, source, socket.SOCK_STREAM).close()
        except OSError as error:
            message = "cannot use the source address, so selectors of NetworkPolicies do not match this controller"
            log.warning(message, address=source, error=error.strerror)
        else:
            usable[network] = source
    return usable


def socket_for(ip: str, source_ip: str, kind: socket.SocketKind) -> socket.socket:
    """Returns a non-blocking socket that can connect to `ip`, from `source_ip` if there is one. Raises OSError."""
    connection = socket.socket(socket.AF_INET6 if ":" in ip else socket.AF_INET, kind)
    try:
        connection.setblocking(False)
        if source_ip:
            connection.setsockopt(socket.IPPROTO_IP, _IP_BIND_ADDRESS_NO_PORT, 1)
            connection.bind((source_ip, 0))
    except OSError:
        connection.close()
        raise
    return connection


async def connect_from(source_ip: str, ip: str, port: int) -> socket.socket:
    """Returns a TCP connection. Raises OSError."""
    refuse_foreign_port(ip, port)
    connection = socket_for(ip, source_ip, socket.SOCK_STREAM)
    try:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        await asyncio.get_running_loop().sock_connect(connection, (ip, port))
    except BaseException:
        connection.close()
        raise
    return connection
