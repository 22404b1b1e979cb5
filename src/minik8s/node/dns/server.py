"""Listens for DNS queries on UDP and TCP. A query that waits for other servers does not delay the others."""

import asyncio
import os
from typing import Any, cast

from minik8s.kit.net.backlog import BACKLOG
from minik8s.kit.net.bytestream import write_and_drain
from minik8s.kit.process.errors import StartError
from minik8s.kit.process.listener import ConnectionTasks, close_servers
from minik8s.node.dns.resolver import Resolver
from minik8s.node.dns.upstream_query import ServerAddress

CONNECTIONS_MAX = 1000  # over TCP; more are closed at once
IDLE_S = 8.0  # how long a connection may be idle, or block while writing, as with CoreDNS


class DnsServer:
    """Receives DNS queries on one address over UDP and TCP, and sends the responses of a Resolver."""

    def __init__(self, resolver: Resolver, address: ServerAddress) -> None:
        self._resolver = resolver
        self._address = address
        self._connection_count = 0
        self.is_listening = False

    async def run(self) -> None:
        """Listens and serves. Raises StartError if the address cannot be used."""
        loop = asyncio.get_running_loop()
        async with ConnectionTasks() as tasks:
            try:
                tcp = await asyncio.start_server(
                    lambda reader, writer: tasks.create_task(self._handle_tcp_connection(reader, writer)),
                    *self._address,
                    backlog=BACKLOG,
                )
                udp, _ = await loop.create_datagram_endpoint(
                    lambda: _UdpServerProtocol(self._resolver, tasks), local_addr=self._address
                )
            except OSError as error:
                hint = " (a port below 1024 needs root)" if isinstance(error, PermissionError) else ""
                why = os.strerror(error.errno or 0)
                raise StartError(f"cannot listen on {self._address}: {why}{hint}") from error
            self.is_listening = True
            try:
                await loop.create_future()  # Waits until cancelled.
            finally:
                udp.close()
                await close_servers(tcp)

    async def _handle_tcp_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._connection_count += 1
        try:
            if self._connection_count <= CONNECTIONS_MAX:
                await self._serve_tcp_queries(reader, writer)
        finally:
            self._connection_count -= 1
            writer.close()

    async def _serve_tcp_queries(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answers the queries of one connection in turn. Over TCP, each message follows its length in two bytes."""
        while True:
            async with asyncio.timeout(IDLE_S):
                size = int.from_bytes(await reader.readexactly(2), "big")
                data = await reader.readexactly(size)
            reply = self._resolver.cached_response(data, is_tcp=True) or await self._resolver.resolve(data, is_tcp=True)
            if reply is None:
                return
            async with asyncio.timeout(IDLE_S):
                await write_and_drain(writer, len(reply).to_bytes(2, "big") + reply)


class _UdpServerProtocol(asyncio.DatagramProtocol):
    """Receives DNS queries on the server's UDP socket, and sends the responses."""

    def __init__(self, resolver: Resolver, tasks: ConnectionTasks) -> None:
        self._resolver = resolver
        self._tasks = tasks

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.DatagramTransport, transport)

    def datagram_received(self, data: bytes, client: tuple[Any, ...]) -> None:
        if reply := self._resolver.cached_response(data, is_tcp=False):
            self._transport.sendto(reply, client)
        else:
            self._tasks.create_task(self._resolve_and_reply(data, client))

    async def _resolve_and_reply(self, data: bytes, client: tuple[Any, ...]) -> None:
        reply = await self._resolver.resolve(data, is_tcp=False)
        if reply and not self._transport.is_closing():
            self._transport.sendto(reply, client)
