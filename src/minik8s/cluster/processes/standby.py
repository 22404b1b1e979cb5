"""The process of `minik8s standby` until it is needed: checks the health of a component's active instance.

A complete second instance would need twice the memory for its event loop and caches. This process has neither, and
shares most of its memory pages with its supervisor. The component is ready some tenths of a second after it is needed.
For a component that exits no standby is necessary: the supervisor restarts it at once.
"""

import contextlib
import select
import socket
import time
from collections.abc import Callable

_PERIOD_S, _ANSWER_S = 1.0, 1.0
_CLIENTS_MAX = 128  # that have not sent their request yet; beyond it, the oldest one is closed
_OK = b"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nok"


def wait_until_unresponsive(port: int, *, own_port: int, silence_s: float, is_cut: Callable[[], bool] = bool) -> None:
    """Returns when the health checks at `port` have failed for `silence_s`. Until then, `own_port` reports health.

    They also fail while `is_cut` returns that an injected fault separates the two instances.
    """
    with socket.socket() as listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind(("127.0.0.1", own_port))
        listener.listen()
        listener.setblocking(False)
        clients: list[socket.socket] = []
        silent_since_s = time.monotonic()
        while time.monotonic() < silent_since_s + silence_s:
            _serve_health_checks(listener, clients)
            if not is_cut() and _is_healthy(port):
                silent_since_s = time.monotonic()
        for client in clients:
            client.close()


def _serve_health_checks(listener: socket.socket, clients: list[socket.socket]) -> None:
    """Responds to health checks for one period: this process is healthy. A silent client delays no other one."""
    end_s = time.monotonic() + _PERIOD_S
    while (left_s := end_s - time.monotonic()) > 0:
        for ready in select.select([listener, *clients], [], [], left_s)[0]:
            with contextlib.suppress(OSError):  # The client has closed the connection.
                if ready is listener:
                    clients.append(listener.accept()[0])
                    continue
                clients.remove(ready)
                with ready:
                    ready.recv(1 << 16)
                    ready.sendall(_OK)
        if len(clients) > _CLIENTS_MAX:
            clients.pop(0).close()


def _is_healthy(port: int) -> bool:
    """Whether the active instance passes its checks. It may still be filling its caches."""
    try:
        with socket.create_connection(("127.0.0.1", port), _ANSWER_S) as connection:
            connection.sendall(b"GET /readyz?exclude=informer-sync HTTP/1.0\r\n\r\n")
            return b" 200 " in connection.recv(100)
    except OSError:
        return False
