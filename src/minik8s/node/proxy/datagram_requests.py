"""Serves a socket at which each datagram is a request, such as a DNS query or a ping, that may take a while."""

import asyncio
import socket
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any

from minik8s.kit.process.listener import ConnectionTasks
from minik8s.node.proxy.sockets import Address
from minik8s.node.proxy.udp_forwarding import DATAGRAM_BYTES_MAX, prepare_for_bursts

_REQUESTS_MAX = 1024  # in progress; further ones are dropped, as in networks


async def serve_requests(
    listener: socket.socket, answer: Callable[[bytes, Address], Coroutine[Any, Any, None]]
) -> None:
    """Runs `answer` in a task for each datagram and its sender, until cancelled. Then it closes `listener`."""
    loop = asyncio.get_running_loop()
    requests: set[asyncio.Task[None]] = set()

    def receive() -> None:
        with suppress(OSError):
            request, client = listener.recvfrom(DATAGRAM_BYTES_MAX)
            if len(requests) < _REQUESTS_MAX:
                task = tasks.create_task(answer(request, client))
                requests.add(task)
                task.add_done_callback(requests.discard)

    with listener:
        prepare_for_bursts(listener)
        async with ConnectionTasks() as tasks:
            loop.add_reader(listener, receive)
            try:
                await asyncio.Event().wait()
            finally:
                loop.remove_reader(listener)
