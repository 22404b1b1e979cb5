"""The limit of requests counts only those in progress."""

import asyncio
import socket

from minik8s.node.proxy.datagram_requests import serve_requests
from minik8s.node.proxy.sockets import OWN_NETWORK, Address
from tests.helpers.factories import scenario
from tests.node.proxy.programs import datagram_client, exchange


@scenario
async def test_more_requests_are_answered_in_turn_than_at_once() -> None:
    async def echo(request: bytes, client: Address) -> None:
        listener.sendto(request, client)

    listener = OWN_NETWORK.listen(socket.SOCK_DGRAM, ("127.0.0.1", 0))
    async with asyncio.timeout(60), asyncio.TaskGroup() as group:
        serving = group.create_task(serve_requests(listener, echo))
        with datagram_client(listener.getsockname()) as client:
            for _ in range(1100):
                assert await exchange(client) == b"hello"
        serving.cancel()


@scenario
async def test_burst_of_requests_is_answered() -> None:
    answers = asyncio.Semaphore(0)

    async def count(request: bytes, client: Address) -> None:
        answers.release()

    listener = OWN_NETWORK.listen(socket.SOCK_DGRAM, ("127.0.0.1", 0))
    async with asyncio.timeout(10), asyncio.TaskGroup() as group:
        serving = group.create_task(serve_requests(listener, count))
        with datagram_client(listener.getsockname()) as client:
            for size in (1, 400):  # The first answer shows that the listener is prepared.
                for _ in range(size):
                    client.send(b"query")
                for _ in range(size):
                    await answers.acquire()
        serving.cancel()
