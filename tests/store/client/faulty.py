"""Clients whose calls go wrong where a test says so. Three addresses lead to one real server in this process."""

from collections.abc import Awaitable, Callable

from minik8s.store.client import AsyncStoreClient
from minik8s.store.client.grpc_transports import AsyncioTransport
from minik8s.store.client.transport import CallFailure

Send = Callable[[], Awaitable[bytes]]
Fault = Callable[[Send], Awaitable[bytes]]
RESET = CallFailure("UNAVAILABLE", "Connection reset by peer")


class FaultyTransport(AsyncioTransport):
    def __init__(self, server: str) -> None:
        super().__init__(None)
        self._server = server
        self.faults: list[tuple[bytes, Fault]] = []  # Each replaces the next call that has these bytes.
        self.frozen: set[str] = set()
        self.streams: list[FaultyStream] = []

    async def call(self, address, path, request, metadata, timeout_s):
        def send():
            return AsyncioTransport.call(self, self._server, path, request, metadata, 60)

        if address in self.frozen:
            raise CallFailure("DEADLINE_EXCEEDED", "Deadline Exceeded")
        if self.faults and self.faults[0][0] in path.encode() + request:
            return await self.faults.pop(0)[1](send)
        return await send()

    def open_stream(self, address, path, metadata):
        self.streams.append(FaultyStream(self, address, super().open_stream(self._server, path, metadata)))
        return self.streams[-1]


class FaultyStream:
    def __init__(self, transport: FaultyTransport, address: str, stream) -> None:
        self._transport, self._stream = transport, stream
        self.address, self.send, self.cancel = address, stream.send, stream.cancel
        self.received: list[bytes] = []

    async def receive(self, timeout_s):
        message = await self._stream.receive(timeout_s)
        if message is None or self.address in self._transport.frozen:
            return None
        self.received.append(message)
        return message


class FaultyClient(AsyncStoreClient):
    def __init__(self, server: str, **options) -> None:
        self.transport = FaultyTransport(server)
        super().__init__("a:1,b:1,c:1", **options)

    def _new_transport(self, tls):
        return self.transport

    def lose_response(self, marker: bytes, meanwhile: Callable[[], Awaitable[object]] | None = None) -> None:
        async def fault(send: Send) -> bytes:
            await send()
            if meanwhile:
                await meanwhile()
            raise RESET

        self.transport.faults.append((marker, fault))

    def hold_request(self, marker: bytes, meanwhile: Callable[[], Awaitable[object]] | None = None) -> list[Send]:
        """The request waits in a frozen member. The list gets the function that delivers it."""
        held: list[Send] = []

        async def fault(send: Send) -> bytes:
            held.append(send)
            if meanwhile:
                await meanwhile()
            raise RESET

        self.transport.faults.append((marker, fault))
        return held
