"""Programs behind a proxy, and their clients."""

import asyncio
import contextlib
import socket

from minik8s.node.endpoints.slices import ServiceEndpoint


@contextlib.asynccontextmanager
async def backend(name: bytes, ip: str = "127.78.1.1"):
    """A server that reads all it is sent, then answers with its name and that: half-close both ways."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(ConnectionError):
            writer.write(name + b" " + await reader.read())
            await writer.drain()
            writer.close()

    server = await asyncio.start_server(serve, ip, 0)
    try:
        yield ServiceEndpoint(ip, server.sockets[0].getsockname()[1])
    finally:
        server.close()


class Echo(asyncio.DatagramProtocol):
    """A program that answers with its name and what it was sent."""

    def __init__(self, name: bytes) -> None:
        self._name = name

    def connection_made(self, transport) -> None:
        self._transport = transport

    def datagram_received(self, data: bytes, address) -> None:
        self._transport.sendto(self._name + b" " + data, address)


@contextlib.asynccontextmanager
async def echo(name: bytes, ip: str = "127.78.1.1"):
    loop = asyncio.get_running_loop()
    transport, _ = await loop.create_datagram_endpoint(lambda: Echo(name), local_addr=(ip, 0))
    try:
        yield ServiceEndpoint(*transport.get_extra_info("sockname"))
    finally:
        transport.close()


def datagram_client(address: tuple[str, int]) -> socket.socket:
    """Connected, so that it takes answers from `address` alone."""
    client = socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    client.connect(address)
    return client


async def exchange(client: socket.socket, text: bytes = b"hello") -> bytes:
    """A datagram there, one back."""
    loop = asyncio.get_running_loop()
    await loop.sock_sendall(client, text)
    return await loop.sock_recv(client, 65535)
