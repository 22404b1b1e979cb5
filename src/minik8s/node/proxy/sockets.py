"""The source of the proxy's sockets: this process's network, or another one through a broker (kit/rootless)."""

import socket
from typing import Protocol

from minik8s.kit.net.backlog import BACKLOG

Address = tuple[str, int]


class SocketOpener(Protocol):
    """The interface for opening sockets in a network. Methods raise OSError."""

    def listen(self, kind: socket.SocketKind, address: Address) -> socket.socket:
        """Returns a socket bound to `address`; one of type SOCK_STREAM listens."""

    def create_socket(self, kind: socket.SocketKind) -> socket.socket:
        """Returns a socket for connecting."""


class LocalSocketOpener:
    """Opens sockets in the network of this process."""

    def listen(self, kind: socket.SocketKind, address: Address) -> socket.socket:
        family = socket.AF_INET6 if ":" in address[0] else socket.AF_INET
        if kind == socket.SOCK_STREAM:
            return socket.create_server(address, family=family, backlog=BACKLOG)
        listener = socket.socket(family, kind)
        try:
            listener.bind(address)
        except OSError:
            listener.close()
            raise
        return listener

    def create_socket(self, kind: socket.SocketKind) -> socket.socket:
        return socket.socket(socket.AF_INET, kind)


OWN_NETWORK = LocalSocketOpener()
