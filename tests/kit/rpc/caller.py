"""Callers of a server, and servers that speak HTTP/2 by hand."""

import asyncio
import contextlib
import ssl
from collections.abc import AsyncIterator

import hpack

from minik8s.kit.rpc import frames
from minik8s.kit.rpc.channel import Channel
from minik8s.kit.rpc.limits import RpcLimits
from tests.kit.rpc.peer import DEFAULT_SETTINGS, Peer, serving

SERVICE = "/test.Service/"
QUICK = RpcLimits(preface_timeout_s=0.5, keepalive_s=0.05, keepalive_timeout_s=0.05)


def run(scenario, **options):
    """Run `scenario(channel, methods)` against our own server."""

    async def main() -> None:
        async with serving(**options) as (methods, _, port), channel_to(port) as channel:
            async with asyncio.timeout(120):
                await scenario(channel, methods)

    asyncio.run(main())


def run_by_hand(scenario, limits=None):
    """Run `scenario(channel, host)` against a server whose every byte the scenario sends."""

    async def main() -> None:
        async with Host.listening() as host, channel_to(host.port, limits) as channel:
            async with asyncio.timeout(120):
                await scenario(channel, host)

    asyncio.run(main())


@contextlib.asynccontextmanager
async def channel_to(port: int, limits: RpcLimits | None = None, **options) -> AsyncIterator[Channel]:
    channel = Channel(f"127.0.0.1:{port}", limits, **options)
    try:
        yield channel
    finally:
        await channel.close()


class Host:
    """A server that says nothing of itself."""

    @classmethod
    @contextlib.asynccontextmanager
    async def listening(cls, context: ssl.SSLContext | None = None) -> AsyncIterator[Host]:
        host = cls()
        host.callers = asyncio.Queue()
        server = await asyncio.start_server(
            lambda *streams: host.callers.put_nowait(Peer(*streams)), "127.0.0.1", 0, ssl=context
        )
        host.port = server.sockets[0].getsockname()[1]
        peers = []
        host.peers = peers
        try:
            yield host
        finally:
            for peer in peers:
                peer.writer.close()
            server.close()

    async def meet(self, greeting: bytes = DEFAULT_SETTINGS) -> Peer:
        """The next client that connects, its preface read."""
        peer = await self.callers.get()
        self.peers.append(peer)
        assert await peer.reader.readexactly(len(frames.PREFACE)) == frames.PREFACE
        peer.send(greeting)
        return peer


def begin(channel: Channel, method: str = "Echo", message: bytes = b"hello", timeout_s: float = 60) -> asyncio.Task:
    return asyncio.ensure_future(channel.call(SERVICE + method, message, timeout_s=timeout_s))


def answer(peer: Peer, stream_id: int, message: bytes = b"ok", encoder: hpack.Encoder | None = None) -> bytes:
    """All that a server says to a call that succeeds."""
    encoder = encoder or peer.encoder
    head = encoder.encode([(":status", "200"), ("content-type", "application/grpc"), ("x-other", "größer")])
    end = encoder.encode([("grpc-status", "0"), ("grpc-message", "")])
    return (
        frames.encode_frame(frames.HEADERS, frames.END_HEADERS, stream_id, head)
        + frames.encode_frame(frames.DATA, 0, stream_id, b"\x00" + len(message).to_bytes(4, "big") + message)
        + frames.encode_frame(frames.HEADERS, frames.END_HEADERS | frames.END_STREAM, stream_id, end)
    )
