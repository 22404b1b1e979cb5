"""What the log is spared."""

import asyncio
import contextlib
import io
import logging
import socket
import ssl
from pathlib import Path

import pytest
import uvloop
from aiohttp import web

from minik8s.kit.crypto.tls import CertificateAuthority, server_context, unverified_context
from minik8s.kit.process import log

GOOD, BAD = b"GET / HTTP/1.1\r\nHost: h\r\n\r\n", b"GET /\x01 HTTP/1.1\r\nHost: h\r\n\r\n"
CLIENT_TLS = unverified_context()


@pytest.mark.parametrize(("request_", "is_logged"), [(BAD, False), (GOOD, True)])
def test_traceback_is_logged_for_handler_exceptions_but_not_for_malformed_requests(request_: bytes, is_logged: bool):
    async def fail(http: web.Request) -> web.Response:
        raise RuntimeError("a bug")

    async def main() -> None:
        app = web.Application()
        app.router.add_get("/", fail)
        runner = web.AppRunner(app, access_log=None)
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        reader, writer = await asyncio.open_connection(*runner.addresses[0])
        writer.write(request_)
        assert await reader.readline()
        writer.close()
        await runner.cleanup()

    stream = io.StringIO()
    log.configure(stream=stream)
    asyncio.run(main())
    assert ("a bug" in stream.getvalue()) is is_logged
    assert ("Traceback" in stream.getvalue()) is is_logged


@pytest.fixture
def server_tls(tmp_path: Path) -> ssl.SSLContext:
    return server_context(CertificateAuthority(tmp_path).issue("server", user="server"))


def connect_with_tls(protocol: type[asyncio.Protocol], connection: socket.socket) -> asyncio.Task:
    loop = asyncio.get_running_loop()
    return loop.create_task(loop.create_connection(protocol, sock=connection, ssl=CLIENT_TLS, server_hostname="server"))


def test_a_connect_that_is_cancelled_as_its_handshake_ends_logs_nothing(server_tls: ssl.SSLContext):
    async def main(near: socket.socket, server: ssl.SSLSocket) -> None:
        class Client(asyncio.Protocol):
            def connection_made(self, transport: asyncio.BaseTransport) -> None:
                connecting.cancel()  # as a timeout does

        def respond() -> None:
            with contextlib.suppress(ssl.SSLWantReadError):
                server.do_handshake()

        loop = asyncio.get_running_loop()
        connecting = connect_with_tls(Client, near)
        loop.call_soon(loop.call_soon, respond)  # after the client's hello and before its task wakes, as under load
        await asyncio.wait([connecting])
        assert connecting.cancelled()

    stream = io.StringIO()
    log.configure(stream=stream)
    near, far = socket.socketpair()
    far.setblocking(False)
    with near, server_tls.wrap_socket(far, server_side=True, do_handshake_on_connect=False) as server:
        uvloop.run(main(near, server))
    assert stream.getvalue() == ""


def test_a_protocol_that_writes_to_another_closed_connection_is_logged(server_tls: ssl.SSLContext):
    async def main() -> None:
        class Relay(asyncio.Protocol):
            def data_received(self, data: bytes) -> None:
                has_data.set()
                closed.write(data)

        has_data = asyncio.Event()
        near, far = socket.socketpair()
        far.close()
        _, closed = await asyncio.open_connection(sock=near)
        closed.close()
        await closed.wait_closed()

        near, far = socket.socketpair()
        connecting = connect_with_tls(Relay, near)
        server, _ = await asyncio.get_running_loop().connect_accepted_socket(asyncio.Protocol, far, ssl=server_tls)
        await connecting
        server.write(b"data")
        await has_data.wait()
        server.abort()

    stream = io.StringIO()
    log.configure(stream=stream)
    uvloop.run(main())
    assert "Fatal error on SSL protocol" in stream.getvalue()
    assert "the handler is closed" in stream.getvalue()


def test_configuring_logging_again_keeps_the_existing_handler():
    stream = io.StringIO()
    log.configure("error", stream)
    (handler,) = logging.getLogger().handlers
    log.configure("error", stream)
    assert logging.getLogger().handlers == [handler]
    log.configure("info", stream)
    log.get_logger("minik8s.a").info("heard", once="yes")
    assert stream.getvalue().count("heard once=yes") == 1
