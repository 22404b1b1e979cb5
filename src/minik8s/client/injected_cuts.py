"""Cuts off one of several simulated nodes that share their connections to the API servers (`minik8s fault cut`).

The other nodes need the connections, so this node's requests, responses and events are held back one by one.
"""

import asyncio
import functools
from collections.abc import AsyncIterator

from minik8s.api import errors
from minik8s.api.request import Request, Response, WatchEvent
from minik8s.client.transport import Transport, WatchStream
from minik8s.kit.net.canonical_address import split_host_port
from minik8s.kit.process.injected_faults import ProcessFaults
from minik8s.kit.process.network_fault_files import Address, connection_delays

# The directions, as positions in the result of `connection_delays`.
_SENT = 0
_RECEIVED = 1
_TIMEOUT_S = 4.0  # as long as a real node takes to notice that its connection is silent


class CuttableTransport:
    """The transport of the node `name`, which is cut off while a fault separates it from all of `servers`."""

    def __init__(self, transport: Transport, faults: ProcessFaults, name: str, servers: str) -> None:
        """`servers` is the value of the flag --server."""
        self._transport = transport
        self._faults = faults
        self._name = name
        self._servers = _parse_addresses(servers)

    async def call(self, request: Request) -> Response:
        if self._faults.active:
            await self._pass_or_time_out(_SENT)
        response = await self._transport.call(request)
        if self._faults.active:
            await self._pass_or_time_out(_RECEIVED)
        return response

    async def watch(self, request: Request) -> WatchStream:
        if self._faults.active:
            await self._pass_or_time_out(_SENT)
        return _CuttableWatch(await self._transport.watch(request), self)

    async def close(self) -> None:
        await self._transport.close()

    async def wait_until_open(self, direction: int) -> None:
        """Wait while a direction is cut."""

        def delay_s() -> float:
            active_faults = self._faults.active
            return min(connection_delays(active_faults, [self._name], server)[direction] for server in self._servers)

        await self._faults.wait(delay_s)

    async def _pass_or_time_out(self, direction: int) -> None:
        try:
            async with asyncio.timeout(_TIMEOUT_S):
                await self.wait_until_open(direction)
        except TimeoutError:
            raise errors.timeout("the API server did not respond") from None


class _CuttableWatch:
    """A watch whose events wait while the node is cut off."""

    def __init__(self, stream: WatchStream, transport: CuttableTransport) -> None:
        self._stream = stream
        self._transport = transport

    async def __aiter__(self) -> AsyncIterator[WatchEvent]:
        async for event in self._stream:
            await self._transport.wait_until_open(_RECEIVED)
            yield event

    async def request_progress(self) -> None:
        await self._stream.request_progress()

    async def close(self) -> None:
        await self._stream.close()


@functools.cache
def _parse_addresses(servers: str) -> list[Address]:
    return [split_host_port(server.strip()) for server in servers.split(",") if server.strip()]
