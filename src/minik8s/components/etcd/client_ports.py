"""Opens the ports for clients before the member is imported, which takes most of the time of a start.

As with etcd, an early connection then waits in the kernel, instead of being refused. Nothing reads from it until the
member has started. If the member cannot start, the connection is reset.
"""

import socket
from contextlib import ExitStack

from minik8s.components.etcd.settings import FlagValues
from minik8s.components.etcd.urls import CLIENT_URL, tcp_urls, urls_to_bind
from minik8s.kit.net.backlog import BACKLOG
from minik8s.store.initial_cluster import format_url, parse_url


def open_client_ports(values: FlagValues) -> dict[str, socket.socket]:
    """Returns the listening sockets by their URLs, in which the kernel's choice replaces the port 0.

    If one cannot be opened, there are none. The member then tries again, and reports the reason.
    """
    listeners = {}
    with ExitStack() as cleanup:
        try:
            for url in tcp_urls(values.get("listen-client-urls", (CLIENT_URL,))):
                listeners.update(_listen(url, cleanup))
        except OSError, ValueError:
            return {}
        cleanup.pop_all()
    return listeners


def _listen(url: str, cleanup: ExitStack) -> dict[str, socket.socket]:
    """A URL for all addresses needs a socket for each family. Both get the same port."""
    listeners = {}
    _, port, is_secure = parse_url(url)
    for bound_url in urls_to_bind("listen-client-urls", [url]):
        host = parse_url(bound_url)[0]
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        listener = cleanup.enter_context(socket.create_server((host, port), family=family, backlog=BACKLOG))
        # asyncio does so only for sockets that it has created. Accepted connections inherit it.
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        port = listener.getsockname()[1]
        listeners[format_url(host, port, is_secure=is_secure)] = listener
    return listeners
