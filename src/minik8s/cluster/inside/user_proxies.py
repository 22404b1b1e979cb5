"""Keeps the user's HTTP proxy within a program's reach if it listens on the machine's loopback.

The program has another loopback. There, a relay listens at a free port, which the program finds in its variables.
"""

import re
import socket
from collections.abc import Mapping
from ipaddress import ip_address
from typing import NamedTuple

from minik8s.cluster.inside.published_ports import LOCALHOST_IPS, open_listener
from minik8s.kit.net.proxy_bypass import PROXY_VARIABLES

_LOOPBACK_IP = "127.0.0.1"
_PROXY_URL = re.compile(r"(?P<start>(\w+://)?(.*@)?)(?P<host>[\w.-]+|\[.+\]):(?P<port>\d+)/?")


class RelayedProxy(NamedTuple):
    """A variable with its new value, the listener at that URL, and the proxy's addresses on the machine."""

    variable: str
    url: str
    listener: socket.socket
    ips: tuple[str, ...]
    port: int


def listen_for_proxies(environment: Mapping[str, str]) -> list[RelayedProxy]:
    """Open a listener in this process's network for each variable that names such a proxy. Raises OSError."""
    proxies = []
    for variable in PROXY_VARIABLES:
        url = _PROXY_URL.fullmatch(environment.get(variable, ""))
        if url and (ips := _loopback_ips(url["host"].lower())):
            listener = open_listener(_LOOPBACK_IP, 0)
            _, port = listener.getsockname()
            relayed_url = f"{url['start']}{_LOOPBACK_IP}:{port}"
            proxies.append(RelayedProxy(variable, relayed_url, listener, ips, int(url["port"])))
    return proxies


def _loopback_ips(host: str) -> tuple[str, ...]:
    """Return the addresses of a URL's host if they lead to loopback. Debian puts the machine's own name there."""
    if host == "localhost":
        return LOCALHOST_IPS
    try:
        ip = ip_address(socket.gethostbyname(host) if host == socket.gethostname().lower() else host.strip("[]"))
    except ValueError, OSError:
        return ()
    return (str(ip),) if ip.is_loopback or ip.is_unspecified else ()
