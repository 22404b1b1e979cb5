"""Puts a relay between a program and the user's proxies. The program finds its free ports in its variables.

A proxy on the machine's loopback needs that, as the program has another loopback. An HTTP proxy needs it, so that it
gets no requests for the cluster (proxy_requests.py).
"""

import re
import socket
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_address
from typing import NamedTuple

from minik8s.cluster.inside.published_ports import LOCALHOST_IPS, RelayTarget, open_listener
from minik8s.kit.net.proxy_bypass import PROXY_VARIABLES
lazy from minik8s.cluster.inside.proxy_requests import ProxyRequestRouter
lazy from minik8s.kit.net.proxies import matches_no_proxy
lazy from minik8s.kit.process.listener import ConnectionHandler

_LOOPBACK_IP = "127.0.0.1"
_HTTP_PORT = 80
_PROXY_URL = re.compile(r"(?P<start>((?P<scheme>\w+)://)?(.*@)?)(?P<host>[\w.-]+|\[.+\])(:(?P<port>\d+))?/?")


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
    """A variable with its new value, the listener at that URL, and the proxy to which it leads."""

    variable: str
    url: str
    listener: socket.socket
    target: RelayTarget
    is_http: bool

    def handler(self, cluster: ClusterHosts) -> ConnectionHandler:
        """Return the function that serves the listener's connections."""
        if not self.is_http:
            return self.target.relay
        return ProxyRequestRouter(connect_to_proxy=self.target.connect, connect_in_cluster=cluster.connect).serve


def listen_for_proxies(
    environment: Mapping[str, str], on_machine: Callable[[socket.AddressFamily], socket.socket]
) -> list[RelayedProxy]:
    """Open a listener in this process's network for each variable that names such a proxy. Raises OSError.

    `on_machine` creates the sockets that reach the machine's loopback.
    """
    proxies = []
    for variable in PROXY_VARIABLES:
        url = _PROXY_URL.fullmatch(environment.get(variable, ""))
        if not url:
            continue
        host = url["host"].lower().strip("[]")
        ips = _loopback_ips(host)
        is_http = (url["scheme"] or "http").lower() == "http"
        if is_http or (ips and url["port"]):
            port = int(url["port"] or _HTTP_PORT)
            target = RelayTarget(ips, port, on_machine) if ips else RelayTarget((host,), port)
            listener = open_listener(_LOOPBACK_IP, 0)
            relayed_url = f"{url['start']}{_LOOPBACK_IP}:{listener.getsockname()[1]}"
            proxies.append(RelayedProxy(variable, relayed_url, listener, target, is_http))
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
