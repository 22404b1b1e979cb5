"""Listens for HTTP and HTTPS requests from clients on one address."""

import asyncio
import contextlib
import functools
import socket
import ssl
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping

from minik8s.kit.net.backlog import BACKLOG
from minik8s.kit.net.bytestream import enable_tcp_keepalive
from minik8s.kit.net.carried_connections import CARRIED
from minik8s.kit.process.errors import StartError
from minik8s.kit.process.listener import close_servers
from minik8s.node.ingress.http.connection import IDLE_S, IdleClosingConnection
from minik8s.node.ingress.http.exchange import ClientConnection, Serve
from minik8s.node.ingress.reverse_proxy.certificates import SERVER_NAME
lazy from minik8s.node.ingress.http.http1.server import Http1ServerConnection
lazy from minik8s.node.ingress.http.http2.server import Http2ServerConnection

_SHUTDOWN_S = 3.0  # for requests in progress
_PREFACE = b"PRI "  # The beginning of the preface of HTTP/2, and no method of HTTP/1.


@contextlib.contextmanager
def listen_on_ports(ip: str, ports: Iterable[int], interface: str = "") -> Iterator[list[socket.socket]]:
    """Yields a listening socket for each port; with `interface`, only for its packets. Raises StartError."""
    with contextlib.ExitStack() as stack:
        sockets = []
        for port in ports:
            try:
                sockets.append(stack.enter_context(listening_socket((ip, port))))
                if interface:
                    sockets[-1].setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, interface.encode())
            except OSError as error:
                raise StartError(f"cannot listen on {ip}:{port}: {error.strerror or error}") from error
        yield sockets


def listening_socket(address: tuple[str, int]) -> socket.socket:
    """Returns a socket that listens at an address. Raises OSError."""
    return socket.create_server(address, backlog=BACKLOG)


def bound_socket(kind: socket.SocketKind, address: tuple[str, int]) -> socket.socket:
    """Returns a socket that is bound to an address, and listens if it is a SOCK_STREAM socket. Raises OSError."""
    if kind == socket.SOCK_STREAM:
        return listening_socket(address)
    bound = socket.socket(socket.AF_INET, kind)
    try:
        bound.bind(address)
    except OSError:
        bound.close()
        raise
    return bound


@contextlib.asynccontextmanager
async def serve_on_sockets(serve: Serve, sockets: Mapping[socket.socket, ssl.SSLContext | None]) -> AsyncIterator[None]:
    """Serves requests on listening sockets with `serve`, over TLS if the socket has a context."""
    loop = asyncio.get_running_loop()
    async with protocol_factory(serve) as make_protocol:
        servers = [
            await loop.create_server(make_protocol, sock=listener, ssl=tls, backlog=BACKLOG)
            for listener, tls in sockets.items()
        ]
        try:
            yield
        finally:
            await close_servers(*servers)


@contextlib.asynccontextmanager
async def protocol_factory(serve: Serve) -> AsyncIterator[Callable[[], asyncio.Protocol]]:
    """Yields what creates the protocols of new connections, whose requests `serve` answers."""
    connections = _ClientConnections()
    try:
        yield functools.partial(_HttpVersionDetector, serve, connections)
    finally:
        await connections.close()


class _ClientConnections:
    """The open connections of clients."""

    def __init__(self) -> None:
        self._open: set[IdleClosingConnection] = set()
        self._are_closed = asyncio.Event()
        self._is_closing = False

    def add(self, connection: IdleClosingConnection) -> None:
        """Adds a connection that is made. That can be after `close`, for example at the end of a TLS handshake."""
        self._open.add(connection)
        CARRIED.open.add(connection)
        if self._is_closing:
            connection.shut_down()
            if not CARRIED.must_finish:
                asyncio.get_running_loop().call_later(_SHUTDOWN_S, connection.abort)

    def remove(self, connection: IdleClosingConnection) -> None:
        """Removes a connection that is closed."""
        self._open.discard(connection)
        CARRIED.open.discard(connection)
        if not self._open:
            self._are_closed.set()

    async def close(self) -> None:
        """Closes all connections. Requests in progress, and the first one of a new connection, have a few seconds.

        In a process that retires, they have as long as they need.
        """
        self._is_closing = True
        for connection in tuple(self._open):
            connection.shut_down()
        if CARRIED.must_finish:
            return
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_SHUTDOWN_S):
                while self._open:
                    self._are_closed.clear()
                    await self._are_closed.wait()
        for connection in tuple(self._open):
            connection.abort()


class _HttpVersionDetector(IdleClosingConnection):
    """A connection of a client, until it is known which version of HTTP it uses.

    With TLS the client has said so (ALPN); else HTTP/2 begins with a preface that is no request of HTTP/1.
    """

    def __init__(self, serve: Serve, connections: _ClientConnections) -> None:
        super().__init__(IDLE_S, connections.remove)
        self._serve = serve
        self._connections = connections
        self._data = b""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self._connections.add(self)
        if tls := transport.get_extra_info("ssl_object"):
            self._switch_to_http_version(is_http2=tls.selected_alpn_protocol() == "h2")

    def data_received(self, data: bytes) -> None:
        self._data += data
        if self._data.startswith(_PREFACE):
            self._switch_to_http_version(is_http2=True)
        elif not _PREFACE.startswith(self._data):  # Otherwise there are too few bytes to tell.
            self._switch_to_http_version(is_http2=False)

    def shut_down(self) -> None:
        """Leaves the connection open for its first request."""

    def _switch_to_http_version(self, *, is_http2: bool) -> None:
        transport = self._transport
        peer_address = transport.get_extra_info("peername")
        local_address = transport.get_extra_info("sockname")
        if not (peer_address and local_address and self.is_open):
            self.abort()  # The client has reset the connection already.
            return
        enable_tcp_keepalive(transport)
        tls = transport.get_extra_info("ssl_object")
        client = ClientConnection(
            client=peer_address[0],
            port=local_address[1],
            has_tls=tls is not None,
            server_name=getattr(tls, SERVER_NAME, ""),
        )

        connection_class = Http2ServerConnection if is_http2 else Http1ServerConnection
        connection = connection_class(self._serve, client, self._connections.remove)
        transport.set_protocol(connection)
        connection.connection_made(transport)
        self._connections.add(connection)
        self.connection_lost(None)  # This detector is done; the new protocol has the connection.
        if self._data:
            connection.data_received(self._data)
