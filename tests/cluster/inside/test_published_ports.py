"""The listeners of the relay beside a program."""

import socket
from contextlib import ExitStack

from minik8s.cluster.inside.published_ports import open_listener


def test_listener_holds_a_burst_of_connections_until_they_are_accepted() -> None:
    with open_listener("127.0.0.1", 0) as listener, ExitStack() as clients:
        for _ in range(300):
            clients.enter_context(socket.create_connection(listener.getsockname(), timeout=10))
