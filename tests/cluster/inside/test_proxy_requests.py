"""Requests to an HTTP proxy reach either the cluster or the proxy, over real sockets."""

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager, closing

import pytest

from minik8s.cluster.inside.proxy_requests import ProxyRequestRouter
from minik8s.kit.process.listener import ConnectionAcceptor, ConnectionTasks
from tests.helpers.factories import scenario

LOGIN = b"Proxy-Authorization: Basic c2VjcmV0\r\n"
OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"


class Peer:
    """A client, a Service or the proxy, at its end of a connection."""

    routers_socket: socket.socket

    def __init__(self, connection: socket.socket) -> None:
        self.socket = connection
        connection.setblocking(False)

    def send(self, data: bytes) -> None:
        self.socket.sendall(data)

    async def read(self, end: bytes = b"\r\n\r\n") -> bytes:
        """Returns the data up to `end`, or to the end of the connection."""
        data = b""
        while not data.endswith(end) and (byte := await asyncio.get_running_loop().sock_recv(self.socket, 1)):
            data += byte
        return data


@asynccontextmanager
async def routed() -> AsyncIterator[tuple[Peer, asyncio.Queue[tuple[str, Peer]]]]:
    """Provides a client, and the name and peer of each connection that the router opens. `web` is a Service."""
    opened: asyncio.Queue[tuple[str, Peer]] = asyncio.Queue()

    async def connect(name: str = "proxy") -> socket.socket:
        with socket.create_server(("127.0.0.1", 0)) as server:
            near = Peer(socket.create_connection(server.getsockname()))
            far = Peer(cleanup.enter_context(server.accept()[0]))
        far.routers_socket = near.socket
        opened.put_nowait((name, far))
        return near.socket

    async def connect_to_server(host: str, port: int) -> socket.socket | None:
        if host == "down":
            raise ConnectionRefusedError
        return await connect(f"web:{port}") if host == "web" else None

    router = ProxyRequestRouter(connect_to_proxy=connect, connect_to_server=connect_to_server)
    async with asyncio.timeout(20), ConnectionTasks() as tasks:
        with ExitStack() as cleanup:
            listener = socket.create_server(("127.0.0.1", 0))
            cleanup.enter_context(closing(ConnectionAcceptor(listener, router.serve, tasks)))
            yield Peer(cleanup.enter_context(socket.create_connection(listener.getsockname()))), opened


@scenario
async def test_each_request_of_a_connection_takes_its_own_way_and_only_the_proxy_gets_its_login() -> None:
    async with routed() as (client, opened):
        for url, way, target, login in [
            (b"http://web:8080/a?b", "web:8080", b"/a?b", b""),
            (b"http://www.web/a", "proxy", b"http://www.web/a", LOGIN),
            (b"http://web", "web:80", b"/", b""),
        ]:
            client.send(b"POST %s HTTP/1.1\r\nHost: h\r\n%sContent-Length: 4\r\n\r\nbody" % (url, LOGIN))
            name, server = await opened.get()
            request = b"POST %s HTTP/1.1\r\nHost: h\r\n%sContent-Length: 4\r\n\r\nbody" % (target, login)
            assert (name, await server.read(b"body")) == (way, request)
            server.send(OK)
            assert await client.read(b"ok") == OK


@scenario
async def test_login_that_takes_several_requests_has_one_connection_to_the_proxy() -> None:
    request = b"GET http://www.web/ HTTP/1.1\r\nHost: www.web\r\n%s\r\n" % LOGIN
    challenge = b"HTTP/1.1 407 Login\r\nContent-Length: 0\r\n\r\n"
    async with routed() as (client, opened):
        client.send(request)
        _, proxy = await opened.get()
        for _ in range(2):
            assert await proxy.read() == request
            proxy.send(challenge)
            assert await client.read() == challenge
            client.send(request)
        assert await proxy.read() == request
        client.socket.close()
        assert await proxy.read() == b""


@scenario
async def test_proxy_that_has_closed_its_connection_gets_a_new_one() -> None:
    async with routed() as (client, opened):
        for _ in range(2):
            client.send(b"GET http://www.web/ HTTP/1.1\r\nHost: www.web\r\n\r\n")
            _, proxy = await opened.get()
            await proxy.read()
            proxy.send(OK)
            proxy.socket.close()
            assert await client.read(b"ok") == OK


@scenario
async def test_server_learns_that_its_client_has_finished_and_may_still_respond() -> None:
    async with routed() as (client, opened):
        client.send(b"GET http://web/events HTTP/1.1\r\nHost: web\r\n\r\n")
        _, server = await opened.get()
        await server.read()
        client.socket.shutdown(socket.SHUT_WR)
        assert await server.read() == b""
        server.send(OK)
        assert await client.read(b"ok") == OK


@scenario
async def test_query_may_have_letters_beyond_ascii() -> None:
    async with routed() as (client, opened):
        client.send("GET http://web/?q=ü HTTP/1.1\r\nHost: web\r\nName: ü\r\n\r\n".encode())
        _, server = await opened.get()
        assert await server.read() == "GET /?q=%C3%BC HTTP/1.1\r\nHost: web\r\nName: ü\r\n\r\n".encode()


@scenario
async def test_response_may_have_large_headers() -> None:
    response = b"HTTP/1.1 204 Done\r\nSet-Cookie: %s\r\n\r\n" % (b"c" * 70_000)
    async with routed() as (client, opened):
        client.send(b"GET http://web/ HTTP/1.1\r\nHost: web\r\n\r\n")
        _, server = await opened.get()
        await asyncio.get_running_loop().sock_sendall(server.socket, response)
        assert await client.read() == response


@scenario
async def test_tunnel_to_the_outside_is_left_to_the_proxy() -> None:
    request = b"CONNECT www.web:443 HTTP/1.1\r\nHost: www.web:443\r\n%s\r\n" % LOGIN
    challenge = b"HTTP/1.1 407 Login\r\nContent-Length: 0\r\n\r\n"
    async with routed() as (client, opened):
        client.send(request)
        name, proxy = await opened.get()
        assert (name, await proxy.read()) == ("proxy", request)
        proxy.send(challenge)
        assert await client.read() == challenge
        client.send(request)
        assert await proxy.read() == request


@scenario
async def test_tunnel_to_a_service_carries_early_data() -> None:
    async with routed() as (client, opened):
        client.send(b"CONNECT web:443 HTTP/1.0\r\n\r\nhello")
        name, server = await opened.get()
        assert (name, await server.read(b"hello")) == ("web:443", b"hello")
        server.send(b"welcome")
        assert (await client.read()).startswith(b"HTTP/1.1 200")
        assert await client.read(b"welcome") == b"welcome"


@scenario
async def test_upgraded_connection_carries_another_protocol() -> None:
    upgrade = b"Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
    async with routed() as (client, opened):
        client.send(b"GET http://web/ HTTP/1.1\r\nHost: web\r\n" + upgrade)
        _, server = await opened.get()
        await server.read()
        response = b"HTTP/1.1 101 Switching\r\n" + upgrade + b"welcome"
        server.send(response)
        assert await client.read(b"welcome") == response
        client.send(b"hello")
        assert await server.read(b"hello") == b"hello"


@scenario
async def test_response_arrives_before_the_body_is_complete() -> None:
    async with routed() as (client, opened):
        client.send(b"PUT http://web/ HTTP/1.1\r\nHost: web\r\nContent-Length: 999\r\n\r\npart")
        _, server = await opened.get()
        await server.read(b"part")
        server.send(b"HTTP/1.0 413 Large\r\nContent-Length: 0\r\n\r\n")
        assert (await client.read(b"never")).startswith(b"HTTP/1.1 413 Large")


@scenario
async def test_response_arrives_although_the_server_takes_no_more_of_the_body() -> None:
    async with routed() as (client, opened):
        client.send(b"PUT http://web/ HTTP/1.1\r\nHost: web\r\nContent-Length: 999\r\n\r\npart")
        _, server = await opened.get()
        await server.read(b"part")
        server.routers_socket.shutdown(socket.SHUT_WR)  # Sending now fails, as after a reset.
        client.send(b"more")
        server.send(b"HTTP/1.1 100 Continue\r\n\r\n")
        await client.read()
        server.send(OK)
        assert await client.read(b"ok") == OK


@pytest.mark.parametrize("request_line", [b"GET http://down/", b"GET http://web:port/", b"nonsense"])
@scenario
async def test_failure_ends_the_connection_without_a_response(request_line: bytes) -> None:
    async with routed() as (client, opened):
        client.send(request_line + b" HTTP/1.0\r\n\r\n")
        assert (await client.read(), opened.qsize()) == (b"", 0)
