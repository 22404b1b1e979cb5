"""Puts a relay in place of each of the user's proxies. The program finds it in its variables, as an HTTP proxy.

The relay keeps requests for the cluster away from the proxy (proxy_requests.py). It also reaches a proxy on the
machine's loopback, which is not that of the program.
"""

import re
import socket
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_address
from typing import NamedTuple
from urllib.parse import SplitResult
lazy import asyncio

from minik8s.cluster.inside.published_ports import CONNECT_TIMEOUT_S, LOCALHOST_IPS, RelayTarget, open_listener
from minik8s.kit.net.proxy_bypass import PROXY_VARIABLES
lazy from minik8s.client.blocking.proxy_connection import ServerRoute
lazy from minik8s.cluster.inside.proxy_requests import ProxyRequestRouter
lazy from minik8s.kit.net.proxies import PORTS, matches_no_proxy
lazy from minik8s.kit.process.listener import ConnectionHandler

_LOOPBACK_IP = "127.0.0.1"
_PROXY_URL = re.compile(
    r"((?P<scheme>https?|socks\w*)://)?(?P<login>(.*@)?)(?P<host>[\w.-]+|\[.+\])(:(?P<port>\d+))?/?", re.IGNORECASE
)


class ClusterHosts(NamedTuple):
    """The hosts in a cluster: those that match `rules`, in the format of NO_PROXY, and the names in `domains`."""

    rules: str
    domains: Sequence[str]

    async def connect(self, host: str, port: int) -> socket.socket | None:
        """Connect to a host in the cluster; return None for any other. Raises OSError."""
        if matches_no_proxy(host, port, self.rules):
            return await RelayTarget((host,), port).connect()
        for domain in self.domains:
            with suppress(socket.gaierror):
                return await RelayTarget((f"{host}.{domain}.",), port).connect()
        return None


class RelayedProxy(NamedTuple):
    """A variable with its new value, the listener at that URL, and the URL and address of the user's proxy."""

    variable: str
    url: str
    listener: socket.socket
    users_url: SplitResult
    target: RelayTarget

    def handler(self, cluster: ClusterHosts) -> ConnectionHandler:
        """Return the function that serves the listener's connections."""

        async def connect_to_server(host: str, port: int) -> socket.socket | None:
            connection = await cluster.connect(host, port)
            if connection is None and self.users_url.scheme.startswith("socks"):
                return await self._connect(host, port)
            return connection

        return ProxyRequestRouter(connect_to_proxy=self._connect, connect_to_server=connect_to_server).serve

    async def _connect(self, host: str = "", port: int = 0) -> socket.socket:
        """Connect to an HTTP proxy, or through a SOCKS proxy to a server. Raises OSError."""
        connection = await self.target.connect()
        connection.settimeout(CONNECT_TIMEOUT_S)
        route = ServerRoute(host, port, self.users_url)
        connection = await asyncio.to_thread(route.greet_proxy, connection, is_tunnel=False)
        connection.setblocking(False)
        return connection


def listen_for_proxies(
    environment: Mapping[str, str], on_machine: Callable[[socket.AddressFamily], socket.socket]
) -> list[RelayedProxy]:
    """Open a listener in this process's network for each variable that names a proxy. Raises OSError.

    `on_machine` creates the sockets that reach the machine's loopback.
    """
    proxies = []
    for variable in PROXY_VARIABLES:
        url = _PROXY_URL.fullmatch(environment.get(variable, ""))
        if not url:
            continue
        scheme = (url["scheme"] or "http").lower()
        host = url["host"].lower().strip("[]")
        port = int(url["port"] or PORTS.get(scheme, PORTS["socks5"]))
        ips = _loopback_ips(host)
        target = RelayTarget(ips, port, on_machine) if ips else RelayTarget((host,), port)
        users_url = SplitResult(scheme, url["login"] + url["host"], "", "", "")
        listener = open_listener(_LOOPBACK_IP, 0)
        relayed_url = f"http://{url['login']}{_LOOPBACK_IP}:{listener.getsockname()[1]}"
        proxies.append(RelayedProxy(variable, relayed_url, listener, users_url, target))
    return proxies


def _loopback_ips(host: str) -> tuple[str, ...]:
    """Return the addresses of a URL's host if they lead to loopback. Debian puts the machine's own name there."""
    if host == "localhost":
        return LOCALHOST_IPS
    try:
        ip = ip_address(socket.gethostbyname(host) if host == socket.gethostname().lower() else host)
    except ValueError, OSError:
        return ()
    return (str(ip),) if ip.is_loopback or ip.is_unspecified else ()
