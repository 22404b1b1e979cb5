"""Real servers on loopback that cannot be talked to; a name that nobody has is not looked up."""

import asyncio
import socket
import ssl
from types import SimpleNamespace

import aiohttp
import pytest
from aiohttp import web

from minik8s.kit.crypto.tls import CertificateAuthority, server_context
from minik8s.kit.net.connection_errors import go_error_message


async def error_of(url: str, proxy: str | None = None) -> str:
    async with aiohttp.ClientSession() as session:
        try:
            await session.get(url, proxy=proxy)
        except aiohttp.ClientError as error:
            return go_error_message(error)
    raise AssertionError("it answered")


async def serve(tls: ssl.SSLContext | None) -> tuple[web.AppRunner, int]:
    runner = web.AppRunner(web.Application())
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0, ssl_context=tls).start()
    return runner, runner.addresses[0][1]


@pytest.mark.parametrize(
    ("host", "words"),
    [
        ("", "http: server gave HTTP response to HTTPS client"),
        ("127.0.0.1", "tls: failed to verify certificate: x509: certificate signed by unknown authority"),
    ],
)
def test_tls_failures_get_the_error_messages_of_go(tmp_path, host, words):
    async def main() -> None:
        tls = (
            server_context(CertificateAuthority(tmp_path).issue("server", user="server", hosts=[host]))
            if host
            else None
        )
        runner, port = await serve(tls)
        try:
            assert await error_of(f"https://127.0.0.1:{port}") == words
        finally:
            await runner.cleanup()

    asyncio.run(main())


def test_refused_connection_gets_the_dial_tcp_message_of_go():
    assert asyncio.run(error_of("http://127.0.0.1:1/")) == "dial tcp 127.0.0.1:1: connect: connection refused"


def test_proxy_failure_gets_the_proxyconnect_message_of_go():
    async def main() -> None:
        runner, port = await serve(None)
        try:
            words = await error_of("https://registry.example/", f"http://127.0.0.1:{port}")
            assert words == "proxyconnect tcp: 404 Not Found"
        finally:
            await runner.cleanup()

    asyncio.run(main())
    refused = "proxyconnect tcp: dial tcp 127.0.0.1:1: connect: connection refused"
    assert asyncio.run(error_of("http://registry.example/", "http://127.0.0.1:1")) == refused


def test_unknown_host_gets_the_no_such_host_message_of_go():
    key = SimpleNamespace(host="registry.invalid", port=443, ssl=True)
    unknown = aiohttp.ClientConnectorError(key, socket.gaierror(-2, "Name or service not known"))  # type: ignore[arg-type]
    assert go_error_message(unknown) == "dial tcp: lookup registry.invalid: no such host"


@pytest.mark.parametrize(
    ("error", "words"),
    [
        (aiohttp.ServerDisconnectedError(), "EOF"),
        (aiohttp.ClientPayloadError("x"), "unexpected EOF"),
        (aiohttp.ServerTimeoutError(), "i/o timeout"),
        (TimeoutError(), "i/o timeout"),
        (ValueError("odd"), "odd"),
        (ValueError(), "ValueError"),
    ],
)
def test_disconnects_and_timeouts_get_the_error_messages_of_go(error, words):
    assert go_error_message(error) == words
