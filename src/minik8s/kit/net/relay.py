"""A TCP relay: copies data between two sockets in both directions, with half-close.

    client ◀──▶ RelayConnection ◀── peers ──▶ RelayConnection ◀──▶ server

Each connection passes on to its peer what it receives: data, the end of the data, or a reset. If one side cannot write,
the relay stops reading from the other side, so a slow receiver does not fill the memory.

It uses asyncio protocols instead of streams, so that a chunk costs one call and a connection needs no task.
"""

import asyncio
import contextlib
import socket
import struct
from collections.abc import Awaitable
from typing import cast

from minik8s.kit.net.bytestream import read_remaining_input
from minik8s.kit.net.carried_connections import CARRIED

HIGH_WATER_BYTES = 256 * 1024
_IP_BIND_ADDRESS_NO_PORT = 24  # The module `socket` of some Python versions lacks this option of Linux.
_NO_LINGER = struct.pack("ii", 1, 0)  # With a linger time of zero, close sends RST.
_DEFAULT_LINGER = struct.pack("ii", 0, 0)


class RelayConnection(asyncio.Protocol):
    """One of the two connections of a TCP relay. Reading is paused until `join_connections`.

    uvloop may read some data before that; it is buffered.
    """

    def __init__(self) -> None:
        self.transport: asyncio.Transport | None = None
        self.peer: RelayConnection | None = None
        self.has_ended = False  # whether the remote end has closed its sending direction
        self._early_data: list[bytes] = []
        self._is_lost = False
        self._has_failed = False
        self._resets_at_exit = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        # uvloop's transports have the methods of asyncio.Transport, but do not inherit from it.
        self.transport = cast(asyncio.Transport, transport)
        self.transport.set_write_buffer_limits(high=HIGH_WATER_BYTES)
        self.transport.pause_reading()
        if connection := transport.get_extra_info("socket"):
            with contextlib.suppress(OSError):
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def data_received(self, data: bytes) -> None:
        """Passes data on to the peer, or keeps it until there is one."""
        if self.peer is None:
            self._early_data.append(data)
            if transport := self._open_transport:
                transport.pause_reading()
            return
        peer_transport = self.peer.transport  # `_open_transport` would cost another call for each chunk.
        if peer_transport and not peer_transport.is_closing():
            peer_transport.write(data)

    def eof_received(self) -> bool:
        """Passes on the end of the data. Returns whether this connection stays open for the other direction."""
        self.has_ended = True
        stays_open = self.peer is None or self._half_close_peer(self.peer)
        return stays_open and self.transport is not None and self.transport.can_write_eof()

    def connection_lost(self, error: Exception | None) -> None:
        """Ends the peer's connection, too. Data that has arrived before a failure is still passed on."""
        CARRIED.open.discard(self)
        self._is_lost = True
        self._has_failed = error is not None
        if self._resets_at_exit:  # The socket is closed after this call.
            self._set_linger(_DEFAULT_LINGER)
        if error and self.transport:
            last_data = read_remaining_input(self.transport)
            if last_data:
                RelayConnection.data_received(self, last_data)  # A subclass must not delay it beyond the reset.
        peer = self.peer
        self.peer = None
        if peer:
            self._end_peer(peer)

    def pause_writing(self) -> None:
        """Stops reading from the peer, because this connection's write buffer is full."""
        if self.peer and (peer_transport := self.peer._open_transport):
            peer_transport.pause_reading()

    def resume_writing(self) -> None:
        """Reads from the peer again, because the write buffer has room."""
        if self.peer and (peer_transport := self.peer._open_transport):
            peer_transport.resume_reading()

    def start_relaying_to(self, peer: RelayConnection) -> None:
        """Starts to copy data to `peer`. It first passes on what has happened before: data, its end, or a loss."""
        self.peer = peer
        early_data = self._early_data
        self._early_data = []
        if early_data and (peer_transport := peer._open_transport):
            peer_transport.writelines(early_data)
        if self._is_lost:
            self._end_peer(peer)
            return
        CARRIED.open.add(self)
        transport = self._open_transport
        if transport is None:
            return
        if not self.has_ended:
            transport.resume_reading()
            return
        stays_open = self._half_close_peer(peer)
        if not stays_open:
            transport.close()

    def reset(self) -> None:
        """Resets the connection, so that the remote end gets an error instead of an end of file."""
        if transport := self._open_transport:
            self._resets_at_exit = False
            self._set_linger(_NO_LINGER)
            transport.abort()

    def reset_at_exit(self) -> None:
        """Lets the kernel reset the connection if this process ends first. Its data would otherwise look complete."""
        if self._open_transport:
            self._resets_at_exit = True
            self._set_linger(_NO_LINGER)

    def _set_linger(self, linger: bytes) -> None:
        if self.transport and (connection := self.transport.get_extra_info("socket")):
            with contextlib.suppress(OSError):
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)

    @property
    def _open_transport(self) -> asyncio.Transport | None:
        """The transport, unless it is closing. Then uvloop raises RuntimeError for most calls."""
        return self.transport if self.transport and not self.transport.is_closing() else None

    def _half_close_peer(self, peer: RelayConnection) -> bool:
        """Closes the sending direction of the peer's connection. Returns False if this side can be closed, too."""
        peer_transport = peer._open_transport
        if peer_transport is None:
            return False
        if peer.has_ended or not peer_transport.can_write_eof():  # TLS transports can only close both directions.
            peer_transport.close()
            return False
        with contextlib.suppress(OSError, RuntimeError):
            peer_transport.write_eof()
        return True  # The peer may still send data.

    def _end_peer(self, peer: RelayConnection) -> None:
        if self._has_failed:
            # Pass on a reset, so that a truncated response does not look complete. uvloop sends the last data only at
            # the end of this pass of the event loop.
            asyncio.get_running_loop().call_soon(peer.reset)
        elif peer_transport := peer._open_transport:
            peer_transport.close()


def join_connections(client: RelayConnection, server: RelayConnection) -> None:
    """Connects the two sides. If one connection is already closed, closes the other."""
    # Both need their peer first, because the early data of one can make the other pause it.
    client.peer = server
    server.peer = client
    client.start_relaying_to(server)
    server.start_relaying_to(client)


async def relay_accepted_socket(connection: socket.socket, connecting: Awaitable[RelayConnection]) -> None:
    """Relays an accepted socket to the connection that `connecting` opens. Returns when the relay has begun.

    If that fails, it raises the error, usually OSError. The client then gets a reset, which is the closest to refusing
    a connection that was accepted already.
    """
    client = RelayConnection()
    server: RelayConnection | None = None
    try:
        server = await connecting
        await asyncio.get_running_loop().connect_accepted_socket(lambda: client, connection)
    except BaseException:
        _reset_at_close(connection)
        connection.close()
        if server:
            server.reset()
        raise
    client.reset_at_exit()
    server.reset_at_exit()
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
        return await adopt_socket(connection)
    except BaseException:
        connection.close()
        raise


async def adopt_socket(connection: socket.socket) -> RelayConnection:
    """Returns a connected socket as one side of a relay, which then owns it. Raises OSError."""
    _, side = await asyncio.get_running_loop().create_connection(RelayConnection, sock=connection)
    return side


def parse_sockaddr(sockaddr: bytes) -> tuple[str, int]:
    """Returns the address in a `struct sockaddr_in`, as the kernel reports the original destination of a connection."""
    port, ip = struct.unpack_from("!2xH4s", sockaddr)
    return socket.inet_ntoa(ip), port


def _reset_at_close(connection: socket.socket) -> None:
    with contextlib.suppress(OSError):
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _NO_LINGER)
