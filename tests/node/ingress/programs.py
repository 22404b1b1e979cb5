"""A proxy over a table that stands still, programs behind it, and clients that speak HTTP by hand."""

import asyncio
import contextlib
import json
import ssl
from collections.abc import AsyncIterator, Mapping, Sequence

import msgspec
from aiohttp import WSMsgType, web

from minik8s.api.core_v1 import Service
from minik8s.api.discovery_v1 import EndpointSlice
from minik8s.api.networking_v1 import Ingress
from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.ingress.ingresses.proxy import ReverseProxy
from minik8s.node.ingress.ingresses.routing_table import build_routing_table
from minik8s.node.ingress.reverse_proxy import server
from minik8s.node.ingress.reverse_proxy.backends import IngressBackends
from minik8s.node.ingress.reverse_proxy.upstream import UpstreamClient
from tests.helpers.ports import free_port
from tests.node.ingress.factories import ingress, service_document, slice_document

IP = "127.79.0.1"


@contextlib.asynccontextmanager
async def serve_on_ports(
    serve: server.Serve, ip: str, ports: Mapping[int, ssl.SSLContext | None]
) -> AsyncIterator[None]:
    """Serves requests to `ports` with `serve`, over TLS if the port has a context. Raises StartError."""
    with server.listen_on_ports(ip, ports) as sockets:
        async with server.serve_on_sockets(serve, dict(zip(sockets, ports.values(), strict=True))):
            yield


@contextlib.asynccontextmanager
async def program(
    name: str, ip: str = "127.79.1.1", *, tls: ssl.SSLContext | None = None
) -> AsyncIterator[ServiceEndpoint]:
    """A web server that tells what it was asked; at /ws it echoes messages."""

    async def tell(http: web.Request) -> web.StreamResponse:
        if http.path == "/ws":
            return await echo(http)
        if http.path == "/break-off":
            http.transport.abort()
        body = await http.read()
        echoed = {
            "name": name,
            "method": http.method,
            "target": http.raw_path,
            "headers": [[key.lower(), value] for key, value in http.headers.items()],
            "body": len(body),
        }
        answer = web.json_response(echoed, status=int(http.query.get("status", 200)))
        answer.headers.add("Set-Cookie", "a=1")
        answer.headers.add("Set-Cookie", "b=2")
        return answer

    async def echo(http: web.Request) -> web.WebSocketResponse:
        socket = web.WebSocketResponse(protocols=("chat",))
        await socket.prepare(http)
        async for message in socket:
            if message.type == WSMsgType.TEXT:
                await socket.send_str(f"{name}: {message.data}")
        return socket

    app = web.Application(client_max_size=64 * 1024**2)
    app.router.add_route("*", "/{path:.*}", tell)
    runner = web.AppRunner(app, access_log=None, shutdown_timeout=0.5)
    await runner.setup()
    port = free_port(ip)
    await web.TCPSite(runner, ip, port, ssl_context=tls).start()
    try:
        yield ServiceEndpoint(ip, port)
    finally:
        await runner.cleanup()


@contextlib.asynccontextmanager
async def saying(answer: bytes) -> AsyncIterator[ServiceEndpoint]:
    """A program that answers every request with these bytes, and closes."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(answer)
        await writer.drain()
        writer.close()

    async with await asyncio.start_server(serve, "127.79.1.7", 0) as server:
        yield ServiceEndpoint(*server.sockets[0].getsockname())


@contextlib.asynccontextmanager
async def proxying(
    *ingresses: Ingress,
    upstream: UpstreamClient | None = None,
    external: Sequence[Service] = (),
    **services: list[ServiceEndpoint],
) -> AsyncIterator[int]:
    """The port at `IP` of a proxy for `ingresses`, whose services have these endpoints."""
    found = IngressBackends(
        [*external, *(msgspec.convert(service_document(name), Service) for name in services)],
        [
            # A slice for each, as their ports differ.
            msgspec.convert(slice_document(name, endpoint), EndpointSlice)
            for name, endpoints in services.items()
            for endpoint in endpoints
        ],
    )
    table, port = build_routing_table(ingresses, found), free_port(IP)
    async with contextlib.aclosing(upstream or UpstreamClient()) as upstream:
        proxy = ReverseProxy(lambda: table, upstream, https_port=8443)
        async with serve_on_ports(proxy.serve, IP, {port: None}):
            yield port


async def say(port: int, text: bytes) -> tuple[int, str]:
    """Status and body of what a request answers that is written by hand and ends its connection."""
    reader, writer = await asyncio.open_connection(IP, port)
    writer.write(text)
    head, _, body = (await reader.read()).partition(b"\r\n\r\n")
    writer.close()
    return int(head.split()[1]), body.decode()


async def ask(port: int, path: str = "/", host: str = "h") -> dict:
    """What the program says that answers."""
    status, body = await say(port, f"GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n".encode())
    assert status == 200, body
    return json.loads(body)


EVERYTHING = ingress(("h", "/", "web"))
GET = b"GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n"
