"""Accepts connections so that an error of one connection ends only that connection.

A TaskGroup ends all its tasks when one of them fails. That is right for the parts of a component, and wrong for its
clients. So servers run the work for a connection or a datagram in `ConnectionTasks`, and never in a TaskGroup.
"""

import asyncio
import socket
from collections.abc import Callable, Coroutine
from typing import Any, Self

from minik8s.kit.net.carried_connections import CARRIED
from minik8s.kit.process.log import get_logger

log = get_logger(__name__)

_ACCEPTS_AT_ONCE_MAX = 64  # before other sockets have their turn
_ACCEPT_AGAIN_S = 0.1  # after a failure, such as too many open files
_RETIREMENT_S = 1.0  # for the tasks that are still connecting a client

ConnectionHandler = Callable[[socket.socket, Any], Coroutine[Any, Any, None]]
"""Serves an accepted socket, which it owns. The second argument is the client's address."""


class ConnectionTasks:
    """The tasks that serve the clients of a server. The error of a task is logged, and affects no other task.

    Tasks that still run at the end of the `async with` block are cancelled.
    """

    def __init__(self) -> None:
        self._running: set[asyncio.Task[None]] = set()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        if CARRIED.must_finish:
            await self.wait(_RETIREMENT_S)
        while self._running:
            for task in self._running:
                task.cancel()
            await asyncio.wait(self._running)

    def create_task(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Runs `work` in a new task."""
        task = asyncio.get_running_loop().create_task(work)
        self._running.add(task)
        task.add_done_callback(self._on_task_done)
        return task

    async def wait(self, timeout_s: float) -> None:
        """Waits until the present tasks have ended, or for `timeout_s`."""
        if self._running:
            await asyncio.wait(self._running, timeout=timeout_s)

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        self._running.discard(task)
        if task.cancelled():
            return
        try:
            task.result()
        except (OSError, EOFError) as error:  # Peers may leave at any time.
            log.debug("a connection has ended with an error", error=str(error))
        except Exception:
            log.error("cannot serve a connection", exc_info=True)


class ConnectionAcceptor:
    """Accepts the connections of a listening socket until `close`, and runs `handle` for each of them in `tasks`.

    If `handle` fails or is cancelled, the connection is closed. Unlike the servers of asyncio, it can be closed at any
    moment without losing a connection, it keeps the socket's backlog, and it knows the address of a client that has
    already reset its connection.
    """

    def __init__(self, listener: socket.socket, handle: ConnectionHandler, tasks: ConnectionTasks) -> None:
        self._listener = listener
        self._handle = handle
        self._tasks = tasks
        self._loop = asyncio.get_running_loop()
        self._retry: asyncio.TimerHandle | None = None
        listener.setblocking(False)
        # Not a task with `sock_accept`, whose cancellation loses a connection that it has just accepted.
        self._loop.add_reader(listener, self._accept_connections)

    def close(self) -> None:
        """Closes the listening socket. Accepted connections continue."""
        if self._retry:
            self._retry.cancel()
        if self._listener.fileno() >= 0:
            self._loop.remove_reader(self._listener)
            self._listener.close()

    def _accept_connections(self) -> None:
        for _ in range(_ACCEPTS_AT_ONCE_MAX):
            try:
                connection, address = self._listener.accept()
            except BlockingIOError:
                return
            except ConnectionError:  # The client has left already.
                continue
            except OSError as error:
                log.warning("cannot accept a connection; retrying", error=str(error))
                self._loop.remove_reader(self._listener)
                self._retry = self._loop.call_later(
                    _ACCEPT_AGAIN_S, self._loop.add_reader, self._listener, self._accept_connections
                )
                return
            self._serve_connection(connection, address)

    def _serve_connection(self, connection: socket.socket, address: Any) -> None:
        def close_after_failure(task: asyncio.Task[None]) -> None:
            if task.cancelled() or task.exception():
                connection.close()

        connection.setblocking(False)
        self._tasks.create_task(self._handle(connection, address)).add_done_callback(close_after_failure)


async def close_servers(*servers: asyncio.Server) -> None:
    """Closes servers of `create_server`, without losing the connections that they have just accepted.

    asyncio creates the transport of an accepted connection in the next pass of the event loop. If the server is closed
    by then, the connection stays open and nothing reads it (python/cpython#109564). uvloop has no such gap.
    """
    loop = asyncio.get_running_loop()
    try:
        if isinstance(loop, asyncio.BaseEventLoop):
            for server in servers:
                for listener in server.sockets:
                    loop.remove_reader(listener.fileno())
            await asyncio.sleep(0)
    finally:
        for server in servers:
            server.close()
