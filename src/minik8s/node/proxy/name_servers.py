"""Passes the DNS queries of a rootless cluster to the name servers of its machine, for the relay in egress.py.

It asks them in their order, as the machine's own resolver does: the first one often knows names that the others do
not, such as those of a company's registry. The next one is asked if a server is silent or reports a failure.
"""

import asyncio
import socket
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Protocol

from minik8s.kit.data.bounded_cache import ExpiringCache
from minik8s.kit.time.clock import Clock
from minik8s.node.proxy.datagram_requests import serve_requests
from minik8s.node.proxy.udp_forwarding import DATAGRAM_BYTES_MAX

DNS_PORT = 53
_PATIENCE_S = 1.5  # The cluster's DNS server waits for 2 s, so the next server has a chance.
_SHORT_PATIENCE_S = 0.4  # for a server that has just been silent
_LAST_PATIENCE_S = 10.0
_SILENCE_MEMORY_S = 30.0
_SERVERS_MAX = 16
_FAILURES = (2, 4, 5)  # the response codes SERVFAIL, NOTIMP and REFUSED
_FLAGS = slice(2, 4)
_OPCODE_AND_RECURSION_DESIRED = 0x7900
_FAILED_RESPONSE = 0x8082  # a response, of a server with recursion, with the code SERVFAIL
_RESPONSE_CODE = slice(3, 4)  # The low half of this byte.


class MachineSockets(Protocol):
    """The source of sockets in the machine's network."""

    def create_socket(self, kind: socket.SocketKind, family: socket.AddressFamily = ...) -> socket.socket:
        """Returns a socket for connecting. Raises OSError."""


class NameServerRelay:
    """Answers the queries that arrive by UDP. Its owner keeps the IP addresses in `servers` up to date."""

    def __init__(self, machine: MachineSockets, *, clock: Clock, port: int = DNS_PORT) -> None:
        self.servers: Sequence[str] = ()
        self._machine = machine
        self._port = port
        self._silent: ExpiringCache[str, bool] = ExpiringCache(_SERVERS_MAX, clock)

    async def serve(self, listener: socket.socket) -> None:
        """Serves until cancelled, and then closes `listener`."""
        await serve_requests(listener, partial(self._answer, listener))

    async def _answer(self, listener: socket.socket, query: bytes, client: Any) -> None:
        response = b""
        servers = self.servers
        for server in servers:
            is_last = server == servers[-1]
            with suppress(OSError):  # TimeoutError is one
                response = await self._ask(server, query, is_last=is_last)
                if int.from_bytes(response[_RESPONSE_CODE]) & 0xF not in _FAILURES:
                    break
        listener.sendto(response or _server_failure(query), client)

    async def _ask(self, server: str, query: bytes, *, is_last: bool) -> bytes:
        """Returns a server's response. Raises OSError."""
        was_silent = self._silent.get(server)
        patience_s = _SHORT_PATIENCE_S if was_silent else _PATIENCE_S
        family, address = socket_address(server, self._port)
        with self._machine.create_socket(socket.SOCK_DGRAM, family) as connection:
            connection.setblocking(False)
            connection.connect(address)
            connection.send(query)
            try:
                async with asyncio.timeout(_LAST_PATIENCE_S if is_last else patience_s):
                    response = await asyncio.get_running_loop().sock_recv(connection, DATAGRAM_BYTES_MAX)
            except TimeoutError:
                if not was_silent:
                    self._silent.put(server, True, _SILENCE_MEMORY_S)
                raise
        self._silent.put(server, False, _SILENCE_MEMORY_S)
        return response


def _server_failure(query: bytes) -> bytes:
    """Returns the response SERVFAIL. Without it, each lookup on a machine that is offline would wait for seconds."""
    flags = int.from_bytes(query[_FLAGS]) & _OPCODE_AND_RECURSION_DESIRED | _FAILED_RESPONSE
    return query[: _FLAGS.start] + flags.to_bytes(2) + query[_FLAGS.stop :]


def socket_address(server: str, port: int = DNS_PORT) -> tuple[socket.AddressFamily, Any]:
    """Returns the family and the address for `connect` of an IP address, which may have a scope. Raises OSError."""
    (family, *_, address), *_ = socket.getaddrinfo(server, port, flags=socket.AI_NUMERICHOST)
    return family, address
