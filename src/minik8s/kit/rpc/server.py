"""A gRPC server that listens on TCP addresses, with or without TLS, and on unix sockets."""

import asyncio
import contextlib
import os
import secrets
import ssl
from collections.abc import Callable
from pathlib import Path
from socket import AF_UNIX, socket

from minik8s.kit.net.backlog import BACKLOG
from minik8s.kit.net.long_socket_paths import short_path
from minik8s.kit.process import descriptor_reserve
from minik8s.kit.process.errors import StartError
from minik8s.kit.process.listener import close_servers
from minik8s.kit.rpc.call_statistics import CallStatistics
from minik8s.kit.rpc.limits import RpcLimits
from minik8s.kit.rpc.methods import Resolve
from minik8s.kit.rpc.server_connection import OpenCalls, ReconnectPause, ServerConnection

_HANDSHAKE_TIMEOUT_S = 10.0
_UNIX_BACKLOG = 128


class RpcServer:
    """A gRPC server that accepts connections from `listen` until `stop`.

    `fallback` creates the protocol for clients that do not use HTTP/2.
    """

    def __init__(
        self,
        resolve: Resolve,
        limits: RpcLimits | None = None,
        *,
        context: ssl.SSLContext | None = None,
        fallback: Callable[[], asyncio.Protocol] | None = None,
        statistics: CallStatistics | None = None,
    ) -> None:
        self._statistics = statistics
        self._resolve = resolve
        self._limits = limits or RpcLimits()
        self._context = context
        self._fallback = fallback
        self._listeners: list[asyncio.Server] = []
        self._socket_files: list[tuple[Path, int]] = []
        """The paths of unix sockets, and their inodes."""
        self._connections: set[ServerConnection] = set()
        self._pause = ReconnectPause()
        self._open_calls = OpenCalls()
        self._reserve = descriptor_reserve.DescriptorReserve(descriptor_reserve.FROM_CLIENTS)
        if context:
            # gRPC clients only offer h2. Clients that offer both, such as curl, want HTTP/1.1.
            context.set_alpn_protocols(["http/1.1", "h2"] if fallback else ["h2"])

    async def listen(self, host: str, port: int, *, is_plain: bool = False) -> int:
        """Listens on an address and returns the port; port 0 selects a free one. `is_plain` turns TLS off for it.

        Raises StartError if the address is in use.
        """
        context = None if is_plain else self._context
        timeout = _HANDSHAKE_TIMEOUT_S if context else None
        try:
            listener = await self._reserve.create_server(
                self._new_connection, host, port, context=context, ssl_handshake_timeout=timeout, backlog=BACKLOG
            )
        except OSError as error:
            raise StartError(f"cannot listen on {host}:{port}: {os.strerror(error.errno or 0)}") from error
        self._listeners.append(listener)
        _, bound_port, *_ = listener.sockets[0].getsockname()
        return int(bound_port)

    async def accept_from(self, listening: socket, *, is_plain: bool = False) -> None:
        """Serves a TCP socket that listens already, and closes it at `stop`. `is_plain` turns TLS off for it."""
        context = None if is_plain else self._context
        timeout = _HANDSHAKE_TIMEOUT_S if context else None
        listener = await self._reserve.create_server(
            self._new_connection, sock=listening, context=context, ssl_handshake_timeout=timeout, backlog=BACKLOG
        )
        self._listeners.append(listener)

    async def listen_unix(self, path: Path) -> None:
        """Listens on a unix socket that only this user can access. Replaces an existing socket. Raises StartError."""
        # The socket is prepared under another name, so that it appears at `path` with its final mode.
        scratch = path.with_name(f".{secrets.token_hex(3)}")
        listening = socket(AF_UNIX)
        try:
            with short_path(scratch) as address:
                listening.bind(address)
            scratch.chmod(0o600)
            inode = scratch.stat().st_ino
            server = await asyncio.get_running_loop().create_unix_server(
                self._reserve.guard(self._new_connection), sock=listening, backlog=_UNIX_BACKLOG
            )
            scratch.replace(path)  # replaces the socket of a server that was killed, too
        except OSError as error:
            listening.close()
            with contextlib.suppress(OSError):
                scratch.unlink()
            raise StartError(f"cannot listen on {path}: {error.strerror or error}") from error
        self._listeners.append(server)
        self._socket_files.append((path, inode))

    async def stop(self, grace_s: float) -> None:
        """Stops accepting calls. Running calls have `grace_s` to end."""
        for path, inode in self._socket_files:
            with contextlib.suppress(FileNotFoundError):
                if path.stat().st_ino == inode:  # otherwise another server has replaced the socket
                    path.unlink()
        await close_servers(*self._listeners)
        for connection in list(self._connections):
            connection.go_away()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(grace_s):
                for connection in list(self._connections):
                    await connection.closed.wait()
        for connection in list(self._connections):
            connection.abort()

    def _new_connection(self) -> asyncio.Protocol:
        return ServerConnection(
            self._resolve,
            self._limits,
            self._connections,
            self._fallback,
            self._pause,
            self._statistics,
            self._open_calls,
        )
