"""Leads each request that a program sends to its HTTP proxy: to the cluster if its host is there, or else to the proxy.

NO_PROXY cannot do that for the short names of Services. Programs take its entries for domains, so a Service `dev` would
keep `go.dev` away from the proxy. The program's relay (published_ports.py) calls this for each connection.
"""

import asyncio
import re
import socket
from collections.abc import Awaitable, Callable
from contextlib import nullcontext, suppress
from urllib.parse import urlsplit

import h11

from minik8s.kit.net.relay import adopt_socket, relay_accepted_socket

_READ_BYTES = 64 * 1024
_HEAD_BYTES_MAX = 1024 * 1024  # as in Go
_HTTP_PORT = 80
_HEADERS_FOR_PROXY = (b"proxy-authorization", b"proxy-connection")


class ProxyRequestRouter:
    """Serves the clients of one proxy.

    A server that cannot be reached ends the client's connection. A response of ours would look like a success to curl.
    """

    def __init__(
        self,
        *,
        connect_to_proxy: Callable[[], Awaitable[socket.socket]],
        connect_to_server: Callable[[str, int], Awaitable[socket.socket | None]],
    ) -> None:
        """`connect_to_server` returns None to leave it to the proxy. Sockets are non-blocking. Both raise OSError."""
        self._connect_to_proxy = connect_to_proxy
        self._connect_to_server = connect_to_server

    async def serve(self, connection: socket.socket, address: object) -> None:
        """Serves a connection, which a client may use for several hosts. Raises OSError."""
        client = _HttpPeer(connection, h11.SERVER)
        proxy = None  # It stays connected, because a login by NTLM or Negotiate is valid for one connection.
        try:
            while isinstance(request := await client.receive(), h11.Request):
                url = urlsplit(b"http://" + request.target if request.method == b"CONNECT" else request.target)
                direct = None
                if url.scheme == b"http" and url.hostname:
                    direct = await self._connect_to_server(url.hostname.decode(), url.port or _HTTP_PORT)
                if direct:
                    server = _HttpPeer(direct, h11.CLIENT)
                else:
                    server = proxy = await self._ready_proxy(proxy)
                with direct or nullcontext():
                    if await _serve_request(client, server, request, url.netloc, is_direct=bool(direct)):
                        await _join(client, server)
                        return
                client.http.start_next_cycle()  # This fails if the connection cannot carry another request.
        except* h11.ProtocolError, ValueError:
            pass
        finally:
            if proxy:
                proxy.socket.close()
        connection.close()

    async def _ready_proxy(self, previous: _HttpPeer | None) -> _HttpPeer:
        """Returns the previous connection if it can carry another request, or else a new one."""
        if previous:
            with suppress(h11.ProtocolError):
                previous.http.start_next_cycle()
                if previous.peek() is None:
                    return previous
            previous.socket.close()
        return _HttpPeer(await self._connect_to_proxy(), h11.CLIENT)


async def _serve_request(
    client: _HttpPeer, server: _HttpPeer, request: h11.Request, host: bytes, *, is_direct: bool
) -> bool:
    """Returns whether the client's connection has become a tunnel."""
    is_tunnel = request.method == b"CONNECT"
    if is_tunnel and is_direct:
        await client.send(h11.Response(status_code=200, headers=[]))
        return True
    await server.send(_for_server(request, host, is_direct=is_direct))
    if is_tunnel:  # The proxy answers by itself, also if a login takes several requests.
        return True
    await _exchange(client, server)
    return client.http.our_state is h11.SWITCHED_PROTOCOL


class _HttpPeer:
    """A non-blocking socket, and the state of its HTTP/1 connection."""

    def __init__(self, connection: socket.socket, role: type[h11.CLIENT | h11.SERVER]) -> None:
        self.socket = connection
        self.http = h11.Connection(role, _HEAD_BYTES_MAX)
        with suppress(OSError):  # A Unix socket stands for the TLS connection to a proxy.
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    async def receive(self) -> h11.Event | None:
        """Returns the next event; None if HTTP has paused or ended on this connection."""
        while (event := self.http.next_event()) is h11.NEED_DATA:
            data = await asyncio.get_running_loop().sock_recv(self.socket, _READ_BYTES)
            if self.http.their_state is h11.IDLE and b"\n" not in self.http.trailing_data[0]:
                data = _with_ascii_request_line(data)
            self.http.receive_data(data)
        return event if isinstance(event, h11.Event) else None

    def peek(self) -> bytes | None:
        """Returns the next byte without taking it; b"" after the end, and None if there is none yet."""
        try:
            return self.socket.recv(1, socket.MSG_PEEK)
        except BlockingIOError:
            return None
        except OSError:
            return b""

    async def wait_for_input(self) -> None:
        """Waits for data or their end. Unlike `receive`, it loses nothing if it is cancelled."""
        loop = asyncio.get_running_loop()
        is_readable = asyncio.Event()
        loop.add_reader(self.socket, is_readable.set)
        try:
            await is_readable.wait()
        finally:
            loop.remove_reader(self.socket)

    async def send(self, event: h11.Event) -> None:
        await asyncio.get_running_loop().sock_sendall(self.socket, self.http.send(event) or b"")


def _with_ascii_request_line(data: bytes) -> bytes:
    """Escapes what h11 refuses in a URL. curl sends a query as it was typed."""
    line, end, rest = data.partition(b"\n")
    return re.sub(rb"[\x80-\xff]", lambda byte: b"%%%X" % ord(byte[0]), line) + end + rest


def _for_server(request: h11.Request, host: bytes, *, is_direct: bool) -> h11.Request:
    """Returns a request in HTTP/1.1. A server gets only the URL's path, and not the proxy's login."""
    target = request.target
    headers = request.headers.raw_items()
    if b"host" not in dict(request.headers):
        headers = [(b"Host", host), *headers]
    if is_direct:
        target = b"/" + target.partition(b"//" + host)[2].removeprefix(b"/")
        headers = [(name, value) for name, value in headers if name.lower() not in _HEADERS_FOR_PROXY]
    return h11.Request(method=request.method, target=target, headers=headers)


async def _exchange(client: _HttpPeer, server: _HttpPeer) -> None:
    """Passes on the body of a request and the end of its connection, and meanwhile the response."""

    async def upload() -> None:
        while isinstance(event := await client.receive(), h11.Data | h11.EndOfMessage):
            with suppress(OSError):  # A server may respond and close before it has read the body.
                await server.send(event)
            if isinstance(event, h11.EndOfMessage):
                break
        await client.wait_for_input()
        if client.peek() == b"":  # A server cancels its work when the client leaves.
            with suppress(OSError):
                server.socket.shutdown(socket.SHUT_WR)

    async with asyncio.TaskGroup() as group:
        uploading = group.create_task(upload())
        while server.http.their_state in (h11.SEND_RESPONSE, h11.SEND_BODY):
            event = await server.receive()
            assert event
            await client.send(_in_http_1_1(event))
        uploading.cancel()


def _in_http_1_1(event: h11.Event) -> h11.Event:
    """h11 sends no other version. The client gets that of its request."""
    if isinstance(event, h11.Response | h11.InformationalResponse):
        return type(event)(status_code=event.status_code, headers=event.headers, reason=event.reason)
    return event


async def _join(client: _HttpPeer, server: _HttpPeer) -> None:
    """Begins to relay bytes, first those that either side has sent beyond its last message."""
    loop = asyncio.get_running_loop()
    await loop.sock_sendall(server.socket, client.http.trailing_data[0])
    await loop.sock_sendall(client.socket, server.http.trailing_data[0])
    await relay_accepted_socket(client.socket, adopt_socket(server.socket.dup()))
