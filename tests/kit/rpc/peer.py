"""A client that speaks HTTP/2 by hand, well or badly, and the server it speaks to."""

import asyncio
import contextlib
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

import hpack

from minik8s.kit.rpc import frames
from minik8s.kit.rpc.limits import RpcLimits
from minik8s.kit.rpc.methods import StreamingMethod, UnaryMethod, always_failing_method
from minik8s.kit.rpc.server import RpcServer
from minik8s.kit.rpc.server_call import ServerCall
from minik8s.kit.rpc.status import RpcError, StatusCode

TIMEOUT_S = 5.0
DEFAULT_SETTINGS = frames.encode_settings({})


@dataclass
class Methods:
    """What the tests' server serves, and what became of it."""

    release: asyncio.Event = field(default_factory=asyncio.Event)
    begun: int = 0
    cancelled: int = 0
    certificates: list = field(default_factory=list)
    echoed: list = field(default_factory=list)
    refused: list = field(default_factory=list)

    def find(self, head):
        """Methods by the last part of their path."""
        methods = {
            "Echo": UnaryMethod(self.echo),
            "Fail": UnaryMethod(self.fail),
            "Break": UnaryMethod(self.broken),
            "Wait": UnaryMethod(self.wait),
            "Stream": StreamingMethod(self.stream),
            "Flood": StreamingMethod(self.flood),
            "Idle": StreamingMethod(self.idle),
            "Stubborn": StreamingMethod(self.stubborn),
        }
        unknown = always_failing_method(RpcError(StatusCode.UNIMPLEMENTED, f"unknown method {head.path}"))
        return methods.get(head.path.rpartition("/")[2], unknown)

    async def echo(self, request: bytes, call: ServerCall) -> bytes:
        self.certificates.append(call.peer_certificate)
        self.echoed.append(request)
        return request

    async def fail(self, request: bytes, call: ServerCall) -> bytes:
        raise RpcError(StatusCode.OUT_OF_RANGE, request.decode(), {"why-bin": b"\x00\xff"})

    async def broken(self, request: bytes, call: ServerCall) -> bytes:
        raise KeyError("a secret")

    async def wait(self, request: bytes, call: ServerCall) -> bytes:
        self.begun += 1
        try:
            await self.release.wait()
        except asyncio.CancelledError:
            self.cancelled += 1
            raise
        return request

    async def stream(self, call: ServerCall) -> None:
        async for message in call.requests:
            await call.write(message)

    async def flood(self, call: ServerCall) -> None:
        """As many messages of so many bytes as the first request says."""
        async for message in call.requests:
            number, size = map(int, message.split())
            for _ in range(number):
                await call.write(b"x" * size)
            return

    async def stubborn(self, call: ServerCall) -> None:
        """Writes although it was told to end."""
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        try:
            await call.write(b"x")
        except RpcError as error:
            self.refused.append(error.code)

    async def idle(self, call: ServerCall) -> None:
        try:
            await asyncio.Event().wait()
        except asyncio.CancelledError:
            self.cancelled += 1
            raise


@asynccontextmanager
async def serving(
    limits: RpcLimits | None = None, *, port: int = 0, context: ssl.SSLContext | None = None, other=None
) -> AsyncIterator[tuple[Methods, RpcServer, int]]:
    """(methods, server, port) while the context lasts."""
    methods = Methods()
    server = RpcServer(methods.find, limits or RpcLimits(), context=context, fallback=other)
    port = await server.listen("127.0.0.1", port)
    try:
        yield methods, server, port
    finally:
        await server.stop(0)


@dataclass
class Frame:
    """One that the server sent."""

    kind: int
    flags: int
    stream_id: int
    payload: bytes


class Peer:
    """One connection."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader = reader
        self.writer = writer
        self.encoder = hpack.Encoder()
        self.decoder = hpack.Decoder()

    @classmethod
    async def connect(cls, port: int, *, first: bytes = frames.PREFACE + DEFAULT_SETTINGS) -> Peer:
        peer = cls(*await asyncio.open_connection("127.0.0.1", port))
        peer.send(first)
        return peer

    def send(self, *parts: bytes) -> None:
        self.writer.write(b"".join(parts))

    def freeze(self) -> None:
        """Stop reading from a TLS connection's socket, so that not even its closing is answered."""
        self.writer.transport._ssl_protocol._transport.pause_reading()

    def headers(self, stream_id: int, method: str = "Echo", *, flags: int = 0, **more: str) -> bytes:
        """HEADERS that open a call."""
        fields = [
            (":method", more.pop("verb", "POST")),
            (":scheme", "http"),
            (":path", f"/test.Service/{method}"),
            ("content-type", more.pop("content_type", "application/grpc")),
            *((name.replace("_", "-"), value) for name, value in more.items()),
        ]
        return frames.encode_frame(frames.HEADERS, frames.END_HEADERS | flags, stream_id, self.encoder.encode(fields))

    def message(self, stream_id: int, data: bytes = b"hello", *, flags: int = frames.END_STREAM) -> bytes:
        """DATA with one whole message."""
        return frames.encode_frame(frames.DATA, flags, stream_id, b"\x00" + len(data).to_bytes(4, "big") + data)

    async def read(self, *kinds: int) -> Frame:
        """The next frame of these kinds; those before it are passed over. EOFError when the server hangs up."""
        while True:
            async with asyncio.timeout(TIMEOUT_S):
                head = await self.reader.readexactly(frames.HEADER_BYTES)
                payload = await self.reader.readexactly(int.from_bytes(head[:3], "big"))
            if not kinds or head[3] in kinds:
                return Frame(head[3], head[4], int.from_bytes(head[5:9], "big"), payload)

    async def fields(self, stream_id: int) -> dict[str, str]:
        """What the next HEADERS of a stream say."""
        while True:
            frame = await self.read(frames.HEADERS)
            fields = dict(self.decoder.decode(frame.payload))
            if frame.stream_id == stream_id:
                return fields

    async def farewell(self) -> tuple[str, str]:
        """(code, why) of the GOAWAY with which the server hangs up."""
        frame = await self.read(frames.GOAWAY)
        async with asyncio.timeout(TIMEOUT_S):
            assert await self.reader.read() is not None
        return frames.ErrorCode(int.from_bytes(frame.payload[4:8], "big")).name, frame.payload[8:].decode()


PING = frames.encode_frame(frames.PING, 0, 0, b"12345678")
SMALL = RpcLimits(message_bytes_max=1000, calls_max=3, held_bytes_max=1500, window_bytes=4000)


def run(scenario, limits: RpcLimits | None = None) -> None:
    """Run `scenario(peer, methods)` on a fresh connection."""

    async def main() -> None:
        async with serving(limits) as (methods, _, port):
            await scenario(await Peer.connect(port), methods)

    asyncio.run(main())
