"""An HTTP connection that becomes a stream of bytes: aiohttp's server, our client, real sockets, plain and TLS."""

import asyncio
import contextlib
import hashlib
import os

import pytest
import uvloop
from aiohttp import web

from minik8s.kit.crypto import tls
from minik8s.kit.net import upgrade
from minik8s.kit.net.bytestream import SocketStream, relay

VERSION = "X-Stream-Protocol-Version"


@pytest.fixture(scope="module")
def contexts(tmp_path_factory):
    """(server's, client's) by whether there is TLS."""
    authority = tls.CertificateAuthority(tmp_path_factory.mktemp("tls"))
    identity = authority.issue("both", user="both", hosts=["127.0.0.1"])
    return {False: (None, None), True: (tls.server_context(identity), tls.client_context(identity))}


@contextlib.asynccontextmanager
async def serving(handler, context=None):
    """The port of a server that answers any request with `handler`."""
    app = web.Application()
    app.router.add_route("*", "/{path:.*}", handler)
    runner = web.AppRunner(app, access_log=None, shutdown_timeout=0.5)
    await runner.setup()
    site = web.TCPSite(runner, "127.0.0.1", 0, ssl_context=context)
    await site.start()
    try:
        yield runner.addresses[0][1]
    finally:
        await runner.cleanup()


async def echo(request: web.Request) -> web.Response:
    stream = await upgrade.accept_upgrade(request, "SPDY/3.1", [(VERSION, request.query["version"])])
    try:
        while data := await stream.read():
            await stream.write(data)
    finally:
        await stream.close()
    return web.Response()


def relay_to(port: int, context=None):
    async def handle(request: web.Request) -> web.Response:
        behind = await upgrade.request_upgrade("127.0.0.1", port, request.path_qs, protocol="SPDY/3.1", tls=context)
        await relay(await upgrade.accept_upgrade(request, "SPDY/3.1", [(VERSION, behind.headers[VERSION])]), behind)
        return web.Response()

    return handle


@pytest.mark.parametrize("loop_factory", [asyncio.new_event_loop, uvloop.new_event_loop], ids=["asyncio", "uvloop"])
@pytest.mark.parametrize("has_tls", [False, True], ids=["plain", "tls"])
def test_upgraded_connection_echoes_bytes_through_a_relay(contexts, has_tls, loop_factory):
    server_context, client_context = contexts[has_tls]

    async def main():
        async with (
            asyncio.timeout(120),
            serving(echo, server_context) as port,
            serving(relay_to(port, client_context), server_context) as front,
        ):
            target = "/exec?version=v4.channel.k8s.io"
            stream = await upgrade.request_upgrade("127.0.0.1", front, target, protocol="SPDY/3.1", tls=client_context)
            assert stream.headers[VERSION.lower()] == "v4.channel.k8s.io"
            sent, received = os.urandom(5_000_000), hashlib.sha256()
            async with asyncio.TaskGroup() as group:
                group.create_task(stream.write(sent))
                count = 0
                while count < len(sent):
                    data = await stream.read()
                    received.update(data)
                    count += len(data)
            await stream.close()
            assert received.digest() == hashlib.sha256(sent).digest()

    with asyncio.Runner(loop_factory=loop_factory) as runner:
        runner.run(main())


def test_closing_an_upgraded_connection_with_unread_input_still_delivers_all_output():
    """A socket closed with input unread resets the connection, and loses what the peer has not read."""

    async def farewell(request: web.Request) -> web.Response:
        stream = await upgrade.accept_upgrade(request, "SPDY/3.1")
        await stream.write(b"x" * 300_000)
        await stream.close()
        return web.Response()

    async def main():
        async with asyncio.timeout(120), serving(farewell) as port:
            stream = await upgrade.request_upgrade("127.0.0.1", port, "/", protocol="SPDY/3.1")
            await stream.write(b"y" * 300_000)
            count = 0
            while data := await stream.read():
                count += len(data)
            await stream.close()
            assert count == 300_000

    asyncio.run(main())


@pytest.mark.parametrize("is_chunked", [False, True])
def test_refused_upgrade_error_has_the_response_status_headers_and_body(is_chunked):
    async def refuse(request: web.Request) -> web.StreamResponse:
        answer = web.Response(status=403, text="not you", headers={"X-Why": "rights"})
        if is_chunked:
            answer.enable_chunked_encoding()
        return answer

    async def main():
        async with asyncio.timeout(120), serving(refuse) as port:
            with pytest.raises(upgrade.UpgradeRefused, match="unable to upgrade connection: not you") as refused:
                await upgrade.request_upgrade("127.0.0.1", port, "/", protocol="SPDY/3.1")
            assert (refused.value.status, refused.value.headers["x-why"], refused.value.body) == (
                403,
                "rights",
                b"not you",
            )

    asyncio.run(main())


@pytest.mark.parametrize(
    ("answer", "error"),
    [
        (b"", ConnectionError),
        (b"SSH-2.0-x\r\n\r\n", ConnectionError),
        (b"HTTP/1.1 200 OK\r\nA: " + b"x" * 99_999, ConnectionError),
    ],
    ids=["nothing", "another protocol", "an endless header"],
)
def test_non_http_response_to_an_upgrade_is_a_connection_error(answer, error):
    async def main():
        async def serve(reader, writer):
            await reader.readuntil(b"\r\n\r\n")
            writer.write(answer)
            await SocketStream(reader, writer).close()

        server = await asyncio.start_server(serve, "127.0.0.1", 0)
        async with asyncio.timeout(120), server:
            port = server.sockets[0].getsockname()[1]
            with pytest.raises(error):
                await upgrade.request_upgrade("127.0.0.1", port, "/", protocol="SPDY/3.1")

    asyncio.run(main())


def test_upgrade_times_out_if_the_server_does_not_respond():
    async def stay_silent(reader, writer):
        await reader.read()
        writer.close()

    async def main():
        async with await asyncio.start_server(stay_silent, "127.0.0.1", 0) as server:
            with pytest.raises(TimeoutError):
                port = server.sockets[0].getsockname()[1]
                await upgrade.request_upgrade("127.0.0.1", port, "/", protocol="SPDY/3.1", timeout_s=0.05)

    asyncio.run(main())


def test_line_break_in_the_request_target_is_rejected():
    async def main():
        await upgrade.request_upgrade("127.0.0.1", 1, "/ HTTP/1.1\r\nHost: x\r\n\r\nGET /", protocol="SPDY/3.1")

    with pytest.raises(ValueError, match="cannot contain a line break"):
        asyncio.run(main())
