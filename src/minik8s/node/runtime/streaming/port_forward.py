"""`kubectl port-forward`: forwards any number of concurrent connections to the ports of a pod.

For each connection the client opens two streams, `error` and `data`, with the same `requestid` and `port`.
"""

import asyncio
import os
import resource
import socket
from collections.abc import Callable, Iterator
from contextlib import suppress

from minik8s.kit.net.bytestream import half_close, write_and_drain
from minik8s.kit.process.listener import ConnectionTasks
from minik8s.kit.process.log import get_logger
from minik8s.kit.spdy.connection import SpdyConnection
from minik8s.kit.spdy.stream import SpdyStream

log = get_logger(__name__)

PAIR_TIMEOUT_S = 30.0  # for the second stream of a connection; as upstream
CONNECT_TIMEOUT_S = 10.0
HALF_CLOSED_S = 60.0  # without data after one side has finished; upstream closes after one second
READ_BYTES = 64 * 1024


class PortForwardSession:
    """A port-forward session of one client, with all its connections."""

    protocols = ("portforward.k8s.io",)

    def __init__(self, sandbox_id: str, open_sockets: Callable[[], Iterator[tuple[socket.socket, str]]]) -> None:
        """`open_sockets` yields a socket for each address at which a server of the pod may listen."""
        self._sandbox_id = sandbox_id
        self._open_sockets = open_sockets
        self._second_streams: dict[str, asyncio.Future[SpdyStream]] = {}
        """The requests whose second stream is still missing."""

    async def serve(self, connection: SpdyConnection, protocol: str) -> None:
        """Runs until the client disconnects."""
        # A connection has two streams and one socket, so half of the runtime's files stay free for its containers.
        connection.streams_max, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        async with ConnectionTasks() as tasks:
            while stream := await connection.accept_stream():
                if not _has_valid_headers(stream):
                    await stream.reset()
                    continue
                request_id = _request_id(stream)
                second = self._second_streams.pop(request_id, None)
                if second and not second.done():
                    second.set_result(stream)
                else:
                    second = asyncio.get_running_loop().create_future()
                    self._second_streams[request_id] = second
                    tasks.create_task(self._serve_stream_pair(stream, second))

    async def _serve_stream_pair(self, first: SpdyStream, second_future: asyncio.Future[SpdyStream]) -> None:
        try:
            async with asyncio.timeout(PAIR_TIMEOUT_S):
                second = await second_future
        except TimeoutError:
            request_id = _request_id(first)
            log.warning("timed out waiting for streams", request=request_id)
            if self._second_streams.get(request_id) is second_future:
                del self._second_streams[request_id]
            await first.reset()
            return
        streams = {stream.headers["streamtype"]: stream for stream in (first, second)}
        if len(streams) == 2:  # Otherwise both have the same type.
            await self._forward_connection(streams["data"], streams["error"])
        for stream in (first, second):
            await stream.reset()

    async def _forward_connection(self, data: SpdyStream, error: SpdyStream) -> None:
        port = int(data.headers["port"])
        with suppress(ConnectionError):
            try:
                reader, writer = await _connect_to_any(self._open_sockets(), port)
            except OSError as reason:
                await error.write(f"error forwarding port {port} to pod {self._sandbox_id}, uid : {reason}".encode())
            else:
                await _PortRelay(data, error, reader, writer).run()
            await data.half_close()
            await error.half_close()


async def _connect_to_any(
    sockets: Iterator[tuple[socket.socket, str]], port: int
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Connects to the first address that accepts. Raises OSError with the reason for the first address."""
    failures: list[tuple[str, OSError]] = []
    try:
        for pod_socket, address in sockets:
            try:
                return await _connect(pod_socket, address, port)
            except OSError as error:
                failures.append((address, error))
    except OSError as error:  # The pod has ended, or the machine has no IPv6.
        failures.append(("", error))
    address, first_error = failures[0]
    reason = os.strerror(first_error.errno).lower() if first_error.errno else "i/o timeout"
    raise OSError(f"dial tcp4 {address}:{port}: connect: {reason}")


async def _connect(
    pod_socket: socket.socket, address: str, port: int
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Connects a socket in the pod's network, and closes it on failure. Raises OSError."""
    pod_socket.setblocking(False)
    try:
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            await asyncio.get_running_loop().sock_connect(pod_socket, (address, port))
            return await asyncio.open_connection(sock=pod_socket)
    except BaseException:
        pod_socket.close()
        raise


class _PortRelay:
    """Copies data between a client and a pod's port. Each side can finish before the other."""

    def __init__(
        self, data: SpdyStream, error: SpdyStream, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self._data = data
        self._error = error
        self._reader = reader
        self._writer = writer
        self._had_data = False  # whether data was copied since `run` last looked

    async def run(self) -> None:
        """Runs until both sides have finished, one side has failed, or the second side sends no more data."""
        try:
            async with asyncio.TaskGroup() as group:
                both = {group.create_task(self._copy_to_pod()), group.create_task(self._copy_to_client())}
                finished, unfinished = await asyncio.wait(both, return_when=asyncio.FIRST_COMPLETED)
                # If one side has finished without a failure, the other may go on for as long as it sends data.
                self._had_data = all(task.result() for task in finished)
                while unfinished and self._had_data:
                    self._had_data = False
                    _, unfinished = await asyncio.wait(unfinished, timeout=HALF_CLOSED_S)
                for task in unfinished:
                    task.cancel()
        finally:
            self._writer.close()

    async def _copy_to_pod(self) -> bool:
        """Copies data to the pod. Returns False if the connection broke."""
        try:
            while chunk := await self._data.read():
                self._had_data = True
                await write_and_drain(self._writer, chunk)
            half_close(self._writer)
        except OSError:
            return False
        return True

    async def _copy_to_client(self) -> bool:
        """Copies data to the client. Returns False if the connection broke."""
        try:
            while chunk := await self._reader.read(READ_BYTES):
                self._had_data = True
                await self._data.write(chunk)
            await self._data.half_close()
            await self._error.half_close()  # kubectl before 1.32 waits until both streams have ended
        except OSError:
            return False
        return True


def _has_valid_headers(stream: SpdyStream) -> bool:
    port = stream.headers.get("port", "")
    has_port = port.isascii() and port.isdigit() and len(port) <= 5 and 0 < int(port) < 1 << 16
    return has_port and stream.headers.get("streamtype") in ("data", "error")


def _request_id(stream: SpdyStream) -> str:
    """Returns the ID of a connection. Old clients do not send it: they open the stream `error`, then `data`."""
    if request_id := stream.headers.get("requestid"):
        return request_id
    # The IDs of a client's streams are two apart.
    error_stream_id = stream.id - 2 if stream.headers["streamtype"] == "data" else stream.id
    return str(error_stream_id)
