"""The two transports of the client, on grpcio: one blocks, and one uses asyncio. They decide nothing."""

import asyncio
import threading
from collections.abc import Coroutine
from contextlib import suppress
from queue import Empty, SimpleQueue
from types import ModuleType

import grpc

from minik8s.store.client.settings import TlsFiles
from minik8s.store.client.transport import CallFailure, MessageStream, Metadata, OneTimeSignal, run_blocking

_OPTIONS = (
    ("grpc.enable_http_proxy", 0),  # Members are reached directly.
    ("grpc.max_receive_message_length", -1),
    ("grpc.primary_user_agent", "minik8s"),  # A member hands no call back to a client that changes members itself.
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 500),
    ("grpc.use_local_subchannel_pool", 1),  # A new client must not inherit the back-off of another.
)
_ENDED = "the stream has ended"


class _Channels:
    """A channel for each member, which is opened at its first use. `api` is `grpc` or `grpc.aio`."""

    def __init__(self, api: ModuleType, tls: TlsFiles | None) -> None:
        self._api = api
        self._credentials = grpc.ssl_channel_credentials(tls.cacert, tls.key, tls.cert) if tls else None
        self._methods: dict[tuple[str, str], grpc.UnaryUnaryMultiCallable] = {}
        self.by_address: dict[str, grpc.Channel] = {}

    def unary_method(self, address: str, path: str) -> grpc.UnaryUnaryMultiCallable:
        if (address, path) not in self._methods:
            self._methods[address, path] = self.channel(address).unary_unary(path)
        return self._methods[address, path]

    def channel(self, address: str) -> grpc.Channel:
        if address in self.by_address:
            return self.by_address[address]
        target = f"dns:///{address}"  # Otherwise a host named "unix" would be taken for a scheme.
        if self._credentials:
            return self.by_address.setdefault(address, self._api.secure_channel(target, self._credentials, _OPTIONS))
        return self.by_address.setdefault(address, self._api.insecure_channel(target, _OPTIONS))


class BlockingTransport:
    """A ClientTransport whose methods block the calling thread."""

    def __init__(self, tls: TlsFiles | None) -> None:
        self._channels = _Channels(grpc, tls)

    async def call(self, address: str, path: str, request: bytes, metadata: Metadata, timeout_s: float) -> bytes:
        try:
            return self._channels.unary_method(address, path)(request, timeout=timeout_s, metadata=metadata)
        except grpc.RpcError as error:
            raise _failure(error) from None
        except ValueError as error:  # Another thread has closed the channel.
            raise CallFailure("CANCELLED", str(error)) from None

    def open_stream(self, address: str, path: str, metadata: Metadata) -> MessageStream:
        try:
            return _BlockingStream(self._channels.channel(address).stream_stream(path), metadata)
        except ValueError as error:
            raise CallFailure("CANCELLED", str(error)) from None

    def new_signal(self) -> OneTimeSignal:
        return _BlockingSignal()

    def start(self, work: Coroutine[None, None, None]) -> None:
        threading.Thread(target=run_blocking, args=(work,), name="store client", daemon=True).start()

    async def close(self) -> None:
        for channel in list(self._channels.by_address.values()):
            channel.close()


class _BlockingStream:
    """grpcio cannot read with a timeout, so a thread reads. It is at most one message ahead of the caller."""

    def __init__(self, method: grpc.StreamStreamMultiCallable, metadata: Metadata) -> None:
        self._requests: SimpleQueue[bytes | None] = SimpleQueue()
        self._responses: SimpleQueue[bytes | CallFailure] = SimpleQueue()
        self._room = threading.Semaphore(0)
        self._call = method(iter(self._requests.get, None), metadata=metadata)
        threading.Thread(target=self._read, name="store client", daemon=True).start()

    async def send(self, message: bytes) -> None:
        self._requests.put(message)

    async def receive(self, timeout_s: float) -> bytes | None:
        try:
            response = self._responses.get(timeout=timeout_s)
        except Empty:
            return None
        if isinstance(response, CallFailure):
            raise response
        self._room.release()
        return response

    def cancel(self) -> None:
        self._call.cancel()
        self._requests.put(None)
        self._room.release()

    def _read(self) -> None:
        try:
            for response in self._call:
                self._responses.put(response)
                self._room.acquire()
        except grpc.RpcError as error:
            self._responses.put(_failure(error))
        else:
            self._responses.put(CallFailure("UNAVAILABLE", _ENDED))


class _BlockingSignal:
    def __init__(self) -> None:
        self._event = threading.Event()

    def set(self) -> None:
        self._event.set()

    def is_set(self) -> bool:
        return self._event.is_set()

    async def wait(self, timeout_s: float) -> bool:
        return self._event.wait(timeout_s)


class AsyncioTransport:
    """A ClientTransport for the event loop in which it is first used."""

    def __init__(self, tls: TlsFiles | None) -> None:
        self._channels = _Channels(grpc.aio, tls)
        self._tasks: set[asyncio.Task[None]] = set()

    async def call(self, address: str, path: str, request: bytes, metadata: Metadata, timeout_s: float) -> bytes:
        try:
            return await self._channels.unary_method(address, path)(request, timeout=timeout_s, metadata=metadata)
        except grpc.RpcError as error:
            raise _failure(error) from None
        except asyncio.CancelledError:
            if (task := asyncio.current_task()) and task.cancelling():
                raise
            raise CallFailure("CANCELLED", "the channel was closed") from None

    def open_stream(self, address: str, path: str, metadata: Metadata) -> MessageStream:
        return _AsyncioStream(self._channels.channel(address).stream_stream(path)(metadata=metadata))

    def new_signal(self) -> OneTimeSignal:
        return _AsyncioSignal()

    def start(self, work: Coroutine[None, None, None]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def close(self) -> None:
        for task in self._tasks:
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks)
        for channel in list(self._channels.by_address.values()):
            await channel.close()


class _AsyncioStream:
    """To cancel a read would end the call, so a task reads, which outlasts a timeout."""

    def __init__(self, call: grpc.aio.StreamStreamCall) -> None:
        self._call = call
        self._reading: asyncio.Task[bytes | CallFailure] | None = None
        self._sending: asyncio.Task[None] | None = None

    async def send(self, message: bytes) -> None:
        self._sending = asyncio.create_task(self._write(message, self._sending))

    async def receive(self, timeout_s: float) -> bytes | None:
        reading = self._reading = self._reading or asyncio.create_task(self._read())
        await asyncio.wait([reading], timeout=timeout_s)
        if not reading.done():
            return None
        self._reading = None
        response = CallFailure("CANCELLED", _ENDED) if reading.cancelled() else reading.result()
        if isinstance(response, CallFailure):
            raise response
        return response

    def cancel(self) -> None:
        self._call.cancel()

    async def _write(self, message: bytes, previous: asyncio.Task[None] | None) -> None:
        """A write waits for the connection, which may never come. So it has a task, too."""
        if previous:
            await previous
        with suppress(grpc.RpcError, asyncio.InvalidStateError):
            await self._call.write(message)

    async def _read(self) -> bytes | CallFailure:
        try:
            response = await self._call.read()
        except grpc.RpcError as error:
            return _failure(error)
        return CallFailure("UNAVAILABLE", _ENDED) if response is grpc.aio.EOF else response


class _AsyncioSignal:
    def __init__(self) -> None:
        self._event = asyncio.Event()

    def set(self) -> None:
        self._event.set()

    def is_set(self) -> bool:
        return self._event.is_set()

    async def wait(self, timeout_s: float) -> bool:
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                await self._event.wait()
        return self._event.is_set()


def _failure(error: grpc.RpcError) -> CallFailure:
    return CallFailure(error.code().name, error.details() or error.code().name)
