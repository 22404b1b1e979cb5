"""A TCP relay: copies data between two sockets in both directions, with half-close.

It uses asyncio protocols instead of streams, so that a chunk costs one call and a connection needs no task. If one side
cannot write, the relay stops reading from the other side.
"""

import asyncio
import contextlib
import socket
import struct
from collections.abc import Awaitable
from typing import cast

from minik8s.kit.net.bytestream import read_remaining_input

HIGH_WATER_BYTES = 256 * 1024
_IP_BIND_ADDRESS_NO_PORT = 24
_NO_LINGER = struct.pack("ii", 1, 0)  # With a linger time of zero, close sends RST.


class RelayConnection(asyncio.Protocol):
    """One of the two connections of a TCP relay. Reading is paused until `join_connections`.

    uvloop may read some data before that; it is buffered.
    """

    def __init__(self) -> None:
        self.transport: asyncio.Transport | None = None
        self.peer: RelayConnection | None = None
        self.has_ended = False  # the peer has closed its sending direction
        self._early: list[bytes] = []
        self._is_lost = False
        self._has_failed = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        # uvloop's transports have the methods of asyncio.Transport, but do not inherit from it.
        self.transport = cast(asyncio.Transport, transport)
        self.transport.set_write_buffer_limits(high=HIGH_WATER_BYTES)
        self.transport.pause_reading()
        if connection := transport.get_extra_info("socket"):
            with contextlib.suppress(OSError):
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    @property
    def _open_transport(self) -> asyncio.Transport | None:
        """The transport, unless it is closing. Then uvloop raises RuntimeError for most calls."""
        return self.transport if self.transport and not self.transport.is_closing() else None

    def data_received(self, data: bytes) -> None:
        if self.peer is None:
            self._early.append(data)
            if own := self._open_transport:
                own.pause_reading()
        elif (other := self.peer.transport) and not other.is_closing():  # `_open_transport` would cost another call.
            other.write(data)

    def eof_received(self) -> bool:
        self.has_ended = True
        stays_open = self.peer is None or self._half_close_peer(self.peer)
        return stays_open and self.transport is not None and self.transport.can_write_eof()

    def start_relaying_to(self, peer: "RelayConnection") -> None:
        """Starts to copy data to `peer`, beginning with the buffered data."""
        self.peer = peer
        early, self._early = self._early, []
        if early and (other := peer._open_transport):
            other.writelines(early)
        if self._is_lost:
            self._end_peer(peer)
        elif own := self._open_transport:
            if not self.has_ended:
                own.resume_reading()
            elif not self._half_close_peer(peer):
                own.close()

    def _half_close_peer(self, peer: "RelayConnection") -> bool:
        """Closes the sending direction of the peer's connection. Returns False if this side can be closed, too."""
        if (other := peer._open_transport) is None:
            return False
        if peer.has_ended or not other.can_write_eof():  # TLS transports can only close both directions.
            other.close()
            return False
        with contextlib.suppress(OSError, RuntimeError):
            other.write_eof()
        return True  # stay open, as the peer may still send data

    def connection_lost(self, error: Exception | None) -> None:
        self._is_lost, self._has_failed = True, error is not None
        if error and self.transport and (data := read_remaining_input(self.transport)):
            RelayConnection.data_received(self, data)  # A subclass must not delay it beyond the reset.
        peer, self.peer = self.peer, None
        if peer:
            self._end_peer(peer)

    def _end_peer(self, peer: "RelayConnection") -> None:
        if self._has_failed:
            # Pass on a reset, so that a truncated response does not look complete. uvloop sends the last data only at
            # the end of this pass of the event loop.
            asyncio.get_running_loop().call_soon(peer.reset)
        elif other := peer._open_transport:
            other.close()

    def pause_writing(self) -> None:
        if self.peer and (other := self.peer._open_transport):
            other.pause_reading()

    def resume_writing(self) -> None:
        if self.peer and (other := self.peer._open_transport):
            other.resume_reading()

    def reset(self) -> None:
        """Resets the connection, so that the remote end gets an error instead of an end of file."""
        if own := self._open_transport:
            if connection := own.get_extra_info("socket"):
                _reset_at_close(connection)
            own.abort()


async def relay_accepted_socket(connection: socket.socket, connecting: Awaitable[RelayConnection]) -> None:
    """Relays an accepted socket to the connection that `connecting` opens. Returns when the relay has begun.

    If that fails, it raises the error, usually OSError. The client then gets a reset, which is the closest to refusing
    a connection that was accepted already.
    """
    client, server = RelayConnection(), None
    try:
        server = await connecting
        await asyncio.get_running_loop().connect_accepted_socket(lambda: client, connection)
    except BaseException:
        _reset_at_close(connection)
        connection.close()
        if server:
            server.reset()
        raise
    join_connections(client, server)


async def connect_socket(
    connection: socket.socket, address: tuple[str, int], timeout_s: float, *, source_ip: str = ""
) -> RelayConnection:
    """Connects a new socket, which may belong to another network. Raises OSError, and then closes the socket."""
    loop = asyncio.get_running_loop()
    try:
        connection.setblocking(False)
        if source_ip:
            # The port is then chosen for this destination, and stays available for others and for listeners.
            connection.setsockopt(socket.SOL_IP, _IP_BIND_ADDRESS_NO_PORT, 1)
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            connection.bind((source_ip, 0))
        async with asyncio.timeout(timeout_s):
            await loop.sock_connect(connection, address)
        _, side = await loop.create_connection(RelayConnection, sock=connection)
    except BaseException:
        connection.close()
        raise
    return side


def join_connections(client: RelayConnection, server: RelayConnection) -> None:
    """Connects the two sides. If one connection is already closed, closes the other."""
    client.peer, server.peer = server, client
    client.start_relaying_to(server)
    server.start_relaying_to(client)


def parse_sockaddr(sockaddr: bytes) -> tuple[str, int]:
    """Returns the address in a `struct sockaddr_in`, as the kernel reports the original destination of a connection."""
    port, ip = struct.unpack_from("!2xH4s", sockaddr)
    return socket.inet_ntoa(ip), port


def _reset_at_close(connection: socket.socket) -> None:
    with contextlib.suppress(OSError):
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _NO_LINGER)
