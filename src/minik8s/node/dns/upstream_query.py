"""Sends one DNS query to another server over UDP or TCP.

Each query has a port of its own, so that responses are hard to forge.
"""

import asyncio
import ipaddress
from typing import NamedTuple, cast

from minik8s.kit.net.canonical_address import join_host_port, split_host_port
from minik8s.node.dns.messages import HEADER_BYTES

_IS_REPLY = 0x80  # a flag in the third byte of a message, after the two of its id


class ServerAddress(NamedTuple):
    """The address and port of a DNS server."""

    host: str
    port: int = 53

    def __str__(self) -> str:
        return join_host_port(self.host, self.port)


def parse_server_address(text: str) -> ServerAddress:
    """Parses `10.0.0.1`, `10.0.0.1:5353`, `2001:db8::1` or `[2001:db8::1]:5353`. Raises ValueError."""
    has_port = text.count(":") == 1 or "]" in text
    host, port = split_host_port(text) if has_port else (text, 53)
    ipaddress.ip_address(host)
    return ServerAddress(host, port)


async def send_query(server: ServerAddress, data: bytes, *, is_tcp: bool) -> bytes:
    """Sends `data`, and returns the response. It has no timeout: the caller must set one. Raises OSError."""
    if is_tcp:
        return await _exchange_tcp(server, data)
    loop = asyncio.get_running_loop()
    transport, protocol = await loop.create_datagram_endpoint(lambda: _UdpQueryProtocol(data), remote_addr=server)
    try:
        return await protocol.reply
    finally:
        transport.close()


class _UdpQueryProtocol(asyncio.DatagramProtocol):
    """The UDP socket of one query: sends it, and takes the first matching response."""

    def __init__(self, data: bytes) -> None:
        self.reply: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()
        self._data = data

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        cast(asyncio.DatagramTransport, transport).sendto(self._data)

    def datagram_received(self, data: bytes, peer: object) -> None:
        if _is_reply_to(data, self._data) and not self.reply.done():
            self.reply.set_result(data)

    def error_received(self, error: Exception) -> None:
        if not self.reply.done():
            self.reply.set_exception(error)


async def _exchange_tcp(server: ServerAddress, data: bytes) -> bytes:
    reader, writer = await asyncio.open_connection(*server)
    try:
        writer.write(len(data).to_bytes(2, "big") + data)
        size = int.from_bytes(await reader.readexactly(2), "big")
        reply = await reader.readexactly(size)
    except asyncio.IncompleteReadError as error:
        raise ConnectionResetError("the connection was closed before the response") from error
    finally:
        writer.close()
    if not _is_reply_to(reply, data):
        raise ConnectionError("the response does not match the query")
    return reply


def _is_reply_to(reply: bytes, question: bytes) -> bool:
    """Returns whether a message has the id of the question, and the flag of a response."""
    return len(reply) >= HEADER_BYTES and reply[:2] == question[:2] and reply[2] & _IS_REPLY != 0
