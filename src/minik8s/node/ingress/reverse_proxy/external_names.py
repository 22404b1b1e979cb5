"""Resolves the DNS names of ExternalName Services, outside of the cluster."""

import asyncio
import socket
from collections.abc import Awaitable, Callable
from ipaddress import ip_address

from minik8s.kit.data.bounded_cache import ExpiringCache
from minik8s.kit.time.clock import Clock

_REMEMBERED_S = 10.0
_REMEMBERED_MAX = 1024

LookUp = Callable[[str], Awaitable[list[str]]]


async def resolve_ipv4(name: str) -> list[str]:
    """Returns the IPv4 addresses of a name from this machine's resolver. Raises OSError."""
    results = await asyncio.get_running_loop().getaddrinfo(name, None, family=socket.AF_INET, type=socket.SOCK_STREAM)
    return [str(address[0]) for *_, address in results]


class ExternalNameResolver:
    """Resolves names, and caches their addresses for ten seconds.

    Addresses of this machine are rejected: users who can create Services must not reach its own programs.
    """

    def __init__(self, clock: Clock, look_up: LookUp = resolve_ipv4) -> None:
        self._look_up = look_up
        self._cached: ExpiringCache[str, str] = ExpiringCache(_REMEMBERED_MAX, clock)

    async def resolve(self, name: str) -> str:
        """Returns an address outside of this machine. Raises OSError."""
        if address := self._cached.get(name):
            return address
        address = next(filter(is_external_address, await self._look_up(name)), "")
        if not address:
            raise OSError(f"{name} has no address outside of this machine")
        return self._cached.put(name, address, _REMEMBERED_S)


def is_external_address(address: str) -> bool:
    """Returns whether an address is not loopback, link-local, unspecified or multicast."""
    ip = ip_address(address)
    return not (ip.is_loopback or ip.is_link_local or ip.is_unspecified or ip.is_multicast)
