"""gRPC through the proxy, between clients and servers of grpcio: calls, streams, errors and what ends them."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import Any

import grpc
import grpc.aio
import pytest

from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.ingress.http.http2.connection import STREAMS_MAX
from tests.control.apiserver.harness import scenario
from tests.node.ingress.factories import NGINX, ingress
from tests.node.ingress.grpc_echo import Echo, echoing
from tests.node.ingress.programs import IP, proxying

pytestmark = pytest.mark.long
GRPC = ingress(("h", "/", "web"), annotations={NGINX + "backend-protocol": "GRPC", NGINX + "proxy-body-size": "0"})


@contextlib.asynccontextmanager
async def calling() -> AsyncIterator[tuple[grpc.aio.Channel, Echo]]:
    """A channel through the proxy to a server, and the server."""
    options = [("grpc.default_authority", "h"), ("grpc.enable_http_proxy", 0)]
    async with (
        echoing() as (endpoint, echo),
        proxying(GRPC, web=[endpoint]) as port,
        grpc.aio.insecure_channel(f"{IP}:{port}", options=options) as channel,
    ):
        yield channel, echo


@scenario
async def test_proxied_unary_call_returns_its_message_and_trailers():
    async with calling() as (channel, _):
        one: Any = channel.unary_unary("/e.Echo/One")
        for size in (0, 5, 3_000_000):
            call = one(bytes(size), metadata=[("x-before", "a")])
            assert await call == bytes(size)
            assert ("x-after", "later") in list(await call.trailing_metadata())


@scenario
async def test_bidirectional_grpc_stream_is_proxied():
    async with calling() as (channel, _):
        stream: Any = channel.stream_stream("/e.Echo/Many")()
        for number in range(50):
            await stream.write(b"%d" % number)
            assert await stream.read() == b"%d" % number
        await stream.done_writing()
        assert await stream.read() is grpc.aio.EOF
        assert await stream.code() is grpc.StatusCode.OK


@scenario
async def test_a_stream_that_the_server_ends_first_keeps_its_messages_and_status():
    async with calling() as (channel, _):
        for message, code in {b"end": grpc.StatusCode.OK, b"fail": grpc.StatusCode.PERMISSION_DENIED}.items():
            stream: Any = channel.stream_stream("/e.Echo/Many")()
            await stream.write(message)
            assert await stream.read() == message
            assert await stream.code() is code


@scenario
async def test_grpc_status_code_and_message_of_the_backend_reach_the_client():
    async with calling() as (channel, _):
        with pytest.raises(grpc.aio.AioRpcError) as refused:
            await channel.unary_unary("/e.Echo/Fail")(b"")
        assert (refused.value.code(), refused.value.details()) == (grpc.StatusCode.FAILED_PRECONDITION, "not näw")


@scenario
async def test_a_cancelled_stream_is_cancelled_at_the_server():
    async with calling() as (channel, echo):
        stream: Any = channel.stream_stream("/e.Echo/Many")()
        await stream.write(b"a")
        assert await stream.read() == b"a"
        stream.cancel()
        async with asyncio.timeout(20):
            await echo.ended.wait()


@scenario
async def test_unreachable_backend_results_in_grpc_unavailable():
    options = [("grpc.default_authority", "h"), ("grpc.enable_http_proxy", 0)]
    async with (
        proxying(GRPC, web=[ServiceEndpoint("127.79.1.9", 9)]) as port,
        grpc.aio.insecure_channel(f"{IP}:{port}", options=options) as channel,
    ):
        with pytest.raises(grpc.aio.AioRpcError) as refused:
            await channel.unary_unary("/e.Echo/One")(b"")
        assert refused.value.code() is grpc.StatusCode.UNAVAILABLE


async def call_at_once(channel: grpc.aio.Channel, count: int) -> None:
    one: Any = channel.unary_unary("/e.Echo/One")
    messages = [b"%d" % number for number in range(count)]
    assert await asyncio.gather(*map(one, messages)) == messages


@scenario
async def test_many_calls_share_a_connection():
    async with calling() as (channel, echo):
        await call_at_once(channel, STREAMS_MAX)
        assert len(echo.peers) == 1


@scenario
async def test_more_calls_than_a_connection_has_streams_get_their_own_answers():
    async with calling() as (channel, _):
        await call_at_once(channel, 2 * STREAMS_MAX)
