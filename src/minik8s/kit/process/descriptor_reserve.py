"""Keeps file descriptors free for a server's own work, by closing new connections when few are left.

The decision comes before the TLS handshake, which a client can leave open.
"""

import asyncio
import os
import resource
import ssl
import time
from collections.abc import Callable
from typing import Any

from minik8s.kit.process.log import get_logger

log = get_logger(__name__)

FROM_CLIENTS = 150
"""How many descriptors the connections of clients leave free, as in etcd."""
FROM_PEERS = 75
"""How many those of peers and probes leave free. They are still served when clients are refused."""
_LIMIT_MIN = 4 * FROM_CLIENTS  # Below this limit of open files, the reserve shrinks in proportion.
_WARNING_INTERVAL_S = 10.0

MakeProtocol = Callable[[], asyncio.BaseProtocol]


class DescriptorReserve:
    """Guards the listeners of one server."""

    def __init__(self, count: int) -> None:
        self._count = count
        self._next_warning_s = 0.0

    async def create_server(
        self, make_protocol: MakeProtocol, *address: Any, context: ssl.SSLContext | None = None, **options: Any
    ) -> asyncio.Server:
        """Like the event loop's `create_server`, with TLS if there is a `context`. Raises OSError."""
        loop = asyncio.get_running_loop()
        if context is None:
            return await loop.create_server(self.guard(make_protocol), *address, **options)
        guarded = _GuardedContext(ssl.PROTOCOL_TLS_SERVER)
        guarded.context = context
        guarded.admits = self.admits
        return await loop.create_server(make_protocol, *address, ssl=guarded, **options)

    def guard(self, make_protocol: MakeProtocol) -> MakeProtocol:
        """Return the protocol factory for a listener without TLS."""
        return lambda: make_protocol() if self.admits() else _Refusal()

    def admits(self) -> bool:
        """Returns whether a further connection leaves the reserve free."""
        limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        reserved = self._count * min(limit, _LIMIT_MIN) // _LIMIT_MIN
        if _has_free_descriptors(reserved, limit):
            return True
        if time.monotonic() >= self._next_warning_s:
            self._next_warning_s = time.monotonic() + _WARNING_INTERVAL_S
            log.warning("refusing new connections: too many open files; raise the limit with ulimit -n", limit=limit)
        return False


def _has_free_descriptors(count: int, limit: int) -> bool:
    try:
        # The kernel assigns the lowest free number. That is quick to learn, and only close to the limit too inexact.
        lowest_free = os.open("/", os.O_PATH)
        os.close(lowest_free)
        if lowest_free < limit - 2 * count:
            return True
        return lowest_free < limit - count and len(os.listdir("/proc/self/fd")) < limit - count  # noqa: PTH208
    except OSError:
        return False


class _Refusal(asyncio.Protocol):
    def connection_made(self, transport: Any) -> None:
        transport.abort()


class _GuardedContext(ssl.SSLContext):
    """Passes admitted connections on to `context`. An event loop calls `wrap_bio` as soon as it has accepted one."""

    context: ssl.SSLContext
    admits: Callable[[], bool]

    def wrap_bio(self, *args: Any, **options: Any) -> ssl.SSLObject:
        if not self.admits():
            raise ConnectionAbortedError("too many open files")
        return self.context.wrap_bio(*args, **options)
