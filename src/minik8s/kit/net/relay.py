"""A TCP relay: copies data between two sockets in both directions, with half-close.

It uses asyncio protocols instead of streams, so that a chunk costs one call and a connection needs no task. If one side
cannot write, the relay stops reading from the other side.
"""

import asyncio
import contextlib
import socket
import struct
from typing import cast

HIGH_WATER_BYTES = 256 * 1024


class RelayConnection(asyncio.Protocol):
    """One of the two connections of a TCP relay. Reading is paused until `join_connections`.

    uvloop may read some data before that; it is buffered.
    """

    def __init__(self) -> None:
        self.transport: asyncio.Transport | None = None
        self.peer: RelayConnection | None = None
        self.has_ended = False  # the peer has closed its sending direction
        self._early: list[bytes] = []
        self._has_failed = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        # uvloop's transports have the methods of asyncio.Transport, but do not inherit from it.
        self.transport = cast(asyncio.Transport, transport)
        self.transport.set_write_buffer_limits(high=HIGH_WATER_BYTES)
        self.transport.pause_reading()
        connection = transport.get_extra_info("socket")
        with contextlib.suppress(OSError):
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def data_received(self, data: bytes) -> None:
        if self.peer is None:
            self._early.append(data)
            if self.transport:
                self.transport.pause_reading()
        elif self.peer.transport:
            self.peer.transport.write(data)

    def eof_received(self) -> bool:
        self.has_ended = True
        return self.peer is None or self._half_close_peer(self.peer)

    def start_relaying_to(self, peer: "RelayConnection") -> None:
        """Starts to copy data to `peer`, beginning with the buffered data."""
        assert self.transport and peer.transport
        self.peer = peer
        early, self._early = self._early, []
        peer.transport.writelines(early)
        if self._has_failed:
            peer.reset()
        elif self.transport.is_closing():
            peer.transport.close()
        elif self.has_ended:
            self._half_close_peer(peer)
        else:
            self.transport.resume_reading()

    def _half_close_peer(self, peer: "RelayConnection") -> bool:
        """Closes the sending direction of the peer's connection. Returns False if this side can be closed, too."""
        if peer.transport is None or peer.transport.is_closing():
            return False
        if peer.has_ended:
            peer.transport.close()
            return False
        with contextlib.suppress(OSError, RuntimeError):
            peer.transport.write_eof()
        return True  # stay open, as the peer may still send data

    def connection_lost(self, error: Exception | None) -> None:
        self._has_failed = error is not None
        peer, self.peer = self.peer, None
        if peer is None or peer.transport is None:
            return
        if error is not None:
            # Pass on a reset, so that a truncated response does not look complete.
            peer.reset()
        else:
            peer.transport.close()

    def pause_writing(self) -> None:
        if self.peer and self.peer.transport:
            self.peer.transport.pause_reading()

    def resume_writing(self) -> None:
        if self.peer and self.peer.transport and not self.peer.transport.is_closing():
            self.peer.transport.resume_reading()

    def reset(self) -> None:
        """Resets the connection, so that the remote end gets an error instead of an end of file."""
        if self.transport is None or self.transport.is_closing():
            return
        connection = self.transport.get_extra_info("socket")
        with contextlib.suppress(OSError):
            # With a linger time of zero, close sends RST.
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\x01\0\0\0\0\0\0\0")
        self.transport.abort()


def join_connections(client: RelayConnection, server: RelayConnection) -> None:
    """Connects the two sides. If one connection is already closed, closes the other."""
    client.peer, server.peer = server, client
    client.start_relaying_to(server)
    server.start_relaying_to(client)


def parse_sockaddr(sockaddr: bytes) -> tuple[str, int]:
    """Returns the address in a `struct sockaddr_in`, as the kernel reports the original destination of a connection."""
    port, ip = struct.unpack_from("!2xH4s", sockaddr)
    return socket.inet_ntoa(ip), port
