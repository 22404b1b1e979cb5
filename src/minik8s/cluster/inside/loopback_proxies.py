"""Keeps the user's HTTP proxy within a program's reach if it listens on the machine's loopback.

The program has another loopback. There, a relay listens at a free port, which the program finds in its variables.
"""

import re
import socket
from collections.abc import Mapping
from typing import NamedTuple

from minik8s.cluster.inside.published_ports import open_listener
from minik8s.kit.net.proxy_bypass import PROXY_VARIABLES

_LOOPBACK_IP = "127.0.0.1"
_LOOPBACK_URL = re.compile(r"(?P<start>(\w+://)?(.*@)?)(?P<host>localhost|127(\.\d+){3}):(?P<port>\d+)/?")


class RelayedProxy(NamedTuple):
    """A variable with its new value, the listener at that URL, and the proxy's address on the machine."""

    variable: str
    url: str
    listener: socket.socket
    address: tuple[str, int]


def listen_for_proxies(environment: Mapping[str, str]) -> list[RelayedProxy]:
    """Open a listener in this process's network for each variable that names such a proxy. Raises OSError."""
    proxies = []
    for variable in PROXY_VARIABLES:
        if url := _LOOPBACK_URL.fullmatch(environment.get(variable, "")):
            listener = open_listener(_LOOPBACK_IP, 0)
            _, port = listener.getsockname()
            address = (url["host"].replace("localhost", _LOOPBACK_IP), int(url["port"]))
            proxies.append(RelayedProxy(variable, f"{url['start']}{_LOOPBACK_IP}:{port}", listener, address))
    return proxies
