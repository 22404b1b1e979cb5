"""The calls of the client, for asyncio. `blocking_client` runs the same coroutines without an event loop."""

from collections.abc import AsyncGenerator, Awaitable, Callable, Generator, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack, suppress
from typing import Generic, Self, TypeVar

from minik8s.kit.time.clock import MachineClock
from minik8s.store.client.connection import FailoverConnection
from minik8s.store.client.errors import Compacted
from minik8s.store.client.grpc_transports import AsyncioTransport
from minik8s.store.client.lease import AsyncLease
from minik8s.store.client.lock import AsyncLeadership, AsyncLock, observe_leaders, read_leader
from minik8s.store.client.operations import (
    Compare,
    Delete,
    Get,
    LeaseReference,
    LockReference,
    Operation,
    Text,
    fill_put,
    key_range,
    to_bytes,
)
from minik8s.store.client.results import (
    EndpointStatus,
    KeyValue,
    RangeResult,
    TxnResult,
    decode_range,
    decode_status,
    decode_txn,
)
from minik8s.store.client.settings import File, TlsFiles, load_settings
from minik8s.store.client.transport import ClientTransport
from minik8s.store.client.watch import AsyncWatch
from minik8s.store.client.writer import FENCE_KEY, FencedWriter
from minik8s.wire.etcd import rpc_pb2

_Resource = TypeVar("_Resource", bound=AbstractAsyncContextManager[object])
_Lock = TypeVar("_Lock", bound=AsyncLock)


class AsyncStoreClient:
    """A client of the store or of etcd, for asyncio. Many tasks can share it. Its calls raise StoreError.

    `endpoints` are the members, as HOST:PORT or URLs, in a list or separated by commas. Without them, the client uses
    the variables of `minik8s env` and etcdctl, or else 127.0.0.1:2379. `cacert`, `cert` and `key` are PEM files.

    A call fails after `timeout_s`, and leaves a silent member after `attempt_timeout_s`. The client writes `fence_key`
    when it has lost the response to a write, to find out the outcome. With None, it raises OutcomeUnknown instead.
    """

    def __init__(
        self,
        endpoints: str | Sequence[str] | None = None,
        *,
        cacert: File | None = None,
        cert: File | None = None,
        key: File | None = None,
        user: str = "",
        password: str = "",
        timeout_s: float = 30.0,
        attempt_timeout_s: float = 2.0,
        fence_key: Text | None = FENCE_KEY,
    ) -> None:
        settings = load_settings(endpoints, cacert=cacert, cert=cert, key=key, user=user, password=password)
        transport = self._new_transport(settings.tls)
        self._connection = FailoverConnection(
            settings, transport, MachineClock(), timeout_s=timeout_s, attempt_timeout_s=attempt_timeout_s
        )
        self._writer = FencedWriter(self._connection, to_bytes(fence_key or b""))
        self._leases: set[AsyncLease] = set()
        self._watches: set[AsyncWatch] = set()

    async def get(self, key: Text, *, revision: int = 0, serializable: bool = False) -> KeyValue | None:
        """Return a key, now or at a past revision; None if it does not exist.

        A serializable read needs no leader, and may be out of date.
        """
        return next(iter(await self.range(key, revision=revision, serializable=serializable)), None)

    async def range(
        self,
        key: Text | None = None,
        end: Text | None = None,
        *,
        prefix: Text | None = None,
        limit: int = 0,
        revision: int = 0,
        serializable: bool = False,
        keys_only: bool = False,
    ) -> RangeResult:
        """Return the keys from `key` up to but excluding `end`, or those with a prefix. A limit of 0 means all."""
        request = Get(key, end, prefix=prefix, limit=limit).message.request_range
        request.revision, request.serializable, request.keys_only = revision, serializable, keys_only
        response = await self._connection.range(request)
        if not serializable:
            self._writer.note_revision(response.header.revision)
        return decode_range(response, revision if revision > 0 else response.header.revision)

    async def put(
        self, key: Text, value: Text, *, lease: LeaseReference | int = 0, lock: LockReference | None = None
    ) -> int:
        """Write a key, and return the revision. Raises LeaseExpired, and LockLost unless the `lock` is held."""
        txn = rpc_pb2.TxnRequest()
        fill_put(txn.success.add().request_put, key, value, lease)
        return (await self._writer.commit(txn, lock)).revision

    async def delete(
        self,
        key: Text | None = None,
        end: Text | None = None,
        *,
        prefix: Text | None = None,
        lock: LockReference | None = None,
    ) -> int:
        """Delete a key, a range or a prefix, and return the number of keys. Raises LockLost as `put` does."""
        return (await self.txn(success=[Delete(key, end, prefix=prefix)], lock=lock)).deleted

    async def txn(
        self,
        compare: Sequence[Compare] = (),
        success: Sequence[Operation] = (),
        failure: Sequence[Operation] = (),
        *,
        lock: LockReference | None = None,
    ) -> TxnResult:
        """Run `success` if all of `compare` hold, else `failure`, as one step. Raises LockLost as `put` does."""
        txn = rpc_pb2.TxnRequest(
            compare=[condition.message for condition in compare],
            success=[operation.message for operation in success],
            failure=[operation.message for operation in failure],
        )
        if lock or not all(isinstance(operation, Get) for operation in (*success, *failure)):
            return await self._writer.commit(txn, lock)
        response = await self._connection.repeatable_txn(txn)
        return decode_txn(response, response.header.revision)

    async def compact(self, revision: int) -> None:
        """Discard the history before a revision, unless that is already done."""
        with suppress(Compacted):
            request = rpc_pb2.CompactionRequest(revision=revision)
            await self._connection.call("KV/Compact", request, rpc_pb2.CompactionResponse)

    def watch(
        self,
        key: Text | None = None,
        end: Text | None = None,
        *,
        prefix: Text | None = None,
        start_revision: int = 0,
        prev_kv: bool = False,
    ) -> "Opening[AsyncWatch]":
        """Watch a key, a range or a prefix, from a revision or from now on. With `prev_kv`, events have the old key."""
        key, end = key_range(key, end, prefix)
        request = rpc_pb2.WatchCreateRequest(key=key, range_end=end, start_revision=start_revision, prev_kv=prev_kv)
        return Opening(lambda: self._watch(request))

    def lease(self, ttl_s: int) -> "Opening[AsyncLease]":
        """Get a lease that is kept alive in the background. The store may grant a longer TTL."""
        return Opening(lambda: self._grant(ttl_s))

    def lock(self, name: Text, *, ttl_s: int = 10, wait_s: float | None = None) -> "Opening[AsyncLock]":
        """Wait for a lock, in the order of arrival. If its holder fails, the lock is free again after `ttl_s`.

        Raises LockTimeout after `wait_s`, and LockLost if the client loses its lease while it waits.
        """
        return Opening(lambda: self._acquire(AsyncLock, name, b"", ttl_s, wait_s))

    def campaign(
        self, name: Text, value: Text, *, ttl_s: int = 10, wait_s: float | None = None
    ) -> "Opening[AsyncLeadership]":
        """Wait until this client leads an election, and publish `value`. The rest is as with `lock`."""
        return Opening(lambda: self._acquire(AsyncLeadership, name, value, ttl_s, wait_s))

    async def leader(self, name: Text) -> KeyValue | None:
        """Return the key and the value of an election's leader; None if there is none."""
        return await read_leader(self._connection, to_bytes(name))

    def observe(self, name: Text) -> AsyncGenerator[KeyValue, None]:
        """Yield the leader of an election, each later one, and each value that they proclaim."""
        return observe_leaders(self._connection, to_bytes(name))

    async def status(self) -> EndpointStatus:
        """Return the status of the member that the client uses."""
        attempts = self._connection.new_attempts()
        status = await self._connection.status(attempts)
        return decode_status(attempts.address, status)

    async def close(self) -> None:
        """End the client's watches, leases and locks, and close its connections."""
        try:
            for watch in list(self._watches):
                watch.close()
            deadline_s = self._connection.now_s() + self._connection.timeout_s
            for lease in list(self._leases):
                await lease._revoke_before(deadline_s)
        finally:
            await self._connection.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.close()

    def _new_transport(self, tls: TlsFiles | None) -> ClientTransport:
        return AsyncioTransport(tls)

    async def _watch(self, request: rpc_pb2.WatchCreateRequest) -> AsyncWatch:
        if request.start_revision < 0:
            raise ValueError("start_revision must not be negative")
        if not request.start_revision:  # A member's own "now" can lie before a write that has already returned.
            response = await self._connection.range(rpc_pb2.RangeRequest(key=request.key, count_only=True))
            request.start_revision = response.header.revision + 1
        watch = AsyncWatch(self._connection, request, self._watches.discard)
        self._watches.add(watch)
        return watch

    async def _grant(self, ttl_s: int) -> AsyncLease:
        """A repeated request can leave another lease behind, which has no keys, and expires."""
        if not isinstance(ttl_s, int) or ttl_s < 1:
            raise ValueError(f"ttl_s must be a positive whole number of seconds, not {ttl_s!r}")
        attempts, request = self._connection.new_attempts(), rpc_pb2.LeaseGrantRequest(TTL=ttl_s)
        granted = await self._connection.call("Lease/LeaseGrant", request, rpc_pb2.LeaseGrantResponse, attempts)
        lease = AsyncLease(self._connection, granted, attempts.sent_s, self._leases.discard)
        self._leases.add(lease)
        return lease

    async def _acquire(self, kind: type[_Lock], name: Text, value: Text, ttl_s: int, wait_s: float | None) -> _Lock:
        name, value = to_bytes(name), to_bytes(value)
        if not name:
            raise ValueError("a lock or an election needs a name")
        return await kind(self._connection, self._writer, await self._grant(ttl_s), name)._acquire(value, wait_s)


class Opening(Generic[_Resource]):
    """A watch, a lease or a lock to come. Use it with `await`, or with `async with`, which also ends it."""

    def __init__(self, open_resource: Callable[[], Awaitable[_Resource]]) -> None:
        self._open_resource = open_resource
        self._stack = AsyncExitStack()

    def __await__(self) -> Generator[object, None, _Resource]:
        return self._open_resource().__await__()

    async def __aenter__(self) -> _Resource:
        resource = await self
        await self._stack.enter_async_context(resource)
        return resource

    async def __aexit__(self, *error: object) -> None:
        await self._stack.aclose()
