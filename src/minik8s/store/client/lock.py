"""Locks and elections, with the keys of etcd's `concurrency` package, so that other clients of etcd can take part.

A client that wants NAME creates the key NAME/LEASE-IN-HEX, and has it when no key below NAME/ is older. Each attempt
has a lease of its own. So it is safe to create the key again after a lost response, and to revoke the lease leaves the
queue for good: a late copy of the request finds no lease.
"""

import math
from collections.abc import AsyncGenerator, Callable
from contextlib import suppress
from typing import Self

from minik8s.store.client.connection import FailoverConnection
from minik8s.store.client.errors import Compacted, LeaseExpired, LockLost, LockTimeout, StoreError, StoreUnavailable
from minik8s.store.client.lease import AsyncLease
from minik8s.store.client.operations import Compare, Get, Put, Text
from minik8s.store.client.results import KeyValue, decode_key_value
from minik8s.store.client.watch import AsyncWatch
from minik8s.store.client.writer import FencedWriter
from minik8s.wire.etcd import rpc_pb2

_LOOK_EVERY_S = 0.25  # at the lease and the time, while a watch is silent


class AsyncLock:
    """A lock that the client holds. Pass it as `lock` to a write, which is then applied only while it is held.

    `revision` is higher for each later holder, so other systems can use it as a fencing token.
    """

    key: bytes
    revision: int

    def __init__(self, connection: FailoverConnection, writer: FencedWriter, lease: AsyncLease, name: bytes) -> None:
        self.key, self.revision = b"%s/%x" % (name, lease.id), 0
        self._connection, self._writer, self._lease, self._name = connection, writer, lease, name

    @property
    def is_held(self) -> bool:
        """Whether the lock is held, as far as the client can know. Once false, it stays so."""
        return self._lease.is_alive

    async def wait_until_lost(self, timeout_s: float | None = None) -> bool:
        """Wait until `is_held` is false, or the time has passed. Returns whether the lock is lost."""
        return await self._lease.wait_until_lost(timeout_s)

    async def release(self) -> None:
        """Pass the lock on to the next client. If the store cannot be reached, that happens after the TTL."""
        await self._lease.revoke()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.release()

    async def _acquire(self, value: bytes, wait_s: float | None) -> Self:
        deadline_s = self._connection.now_s() + (math.inf if wait_s is None else wait_s)

        def may_wait() -> bool:
            return self.is_held and self._connection.now_s() < deadline_s

        try:
            await self._join_queue(value)
            while predecessor := await self._find_predecessor():
                if not may_wait():
                    raise LockTimeout(f"another client has {self._name!r}")
                await self._wait_for_deletion(predecessor, may_wait)
        except BaseException:
            await self.release()
            raise
        self._writer.on_lock_lost[self.key] = self._lease._give_up
        self._connection.transport.start(self._notice_deletion())
        return self

    async def _join_queue(self, value: bytes) -> None:
        request = rpc_pb2.TxnRequest(
            compare=[Compare.create_revision(self.key, "==", 0).message],
            success=[Put(self.key, value, lease=self._lease).message],
            failure=[Get(self.key).message],
        )
        try:
            response = await self._connection.repeatable_txn(request)
        except LeaseExpired:
            raise self._lost_place() from None
        if response.succeeded:
            self.revision = response.header.revision
        else:
            self.revision = response.responses[0].response_range.kvs[0].create_revision

    async def _find_predecessor(self) -> bytes | None:
        """Return the key that is directly ahead in the queue; None if there is none. Raises LockLost."""
        last = _read_queue(self._name)
        last.MergeFrom(rpc_pb2.RangeRequest(sort_order="DESCEND", limit=1, max_create_revision=self.revision - 1))
        is_queued = Compare.create_revision(self.key, "==", self.revision)
        request = rpc_pb2.TxnRequest(compare=[is_queued.message], success=[{"request_range": last}])
        response = await self._connection.repeatable_txn(request)
        if not response.succeeded or not self.is_held:
            raise self._lost_place()
        self._writer.note_revision(response.header.revision)
        return next((kv.key for kv in response.responses[0].response_range.kvs), None)

    async def _wait_for_deletion(self, key: bytes, may_wait: Callable[[], bool]) -> bool:
        """Wait until a key is gone, or until `may_wait` is false. Returns whether it is gone."""
        while may_wait():
            response = await self._connection.range(rpc_pb2.RangeRequest(key=key, count_only=True))
            if not response.count:
                return True
            start = response.header.revision + 1
            deletions = rpc_pb2.WatchCreateRequest(key=key, start_revision=start, filters=["NOPUT"])
            with suppress(Compacted):
                async with AsyncWatch(self._connection, deletions) as watch:
                    while may_wait():
                        if await watch.poll(_LOOK_EVERY_S):
                            return True
        return False

    async def _notice_deletion(self) -> None:
        """Give the lock up if somebody deletes its key or revokes its lease. A short hold needs no watch for that."""
        with suppress(StoreError):
            while not await self.wait_until_lost(_LOOK_EVERY_S):
                with suppress(StoreUnavailable):
                    if await self._wait_for_deletion(self.key, lambda: self.is_held):
                        await self.release()
        del self._writer.on_lock_lost[self.key]

    def _lost_place(self) -> LockLost:
        return LockLost(f"the client has lost its lease or its key while it waited for {self._name!r}")


class AsyncLeadership(AsyncLock):
    """The lock of an election's leader, which also has a value that others can read. To release it is to resign."""

    async def proclaim(self, value: Text) -> None:
        """Change the leader's value without an election. Raises LockLost."""
        put = Put(self.key, value, lease=self._lease)
        await self._writer.commit(rpc_pb2.TxnRequest(success=[put.message]), self)


async def read_leader(connection: FailoverConnection, name: bytes) -> KeyValue | None:
    first = _read_queue(name)
    first.limit = 1
    return next(map(decode_key_value, (await connection.range(first)).kvs), None)


async def observe_leaders(connection: FailoverConnection, name: bytes) -> AsyncGenerator[KeyValue, None]:
    """Yield each leader and each of its values. After a compaction, continue with the present one."""
    request, reported = _read_queue(name), None
    while True:
        response = await connection.range(request)
        queue = {kv.key: decode_key_value(kv) for kv in response.kvs}  # in the order of creation
        changes = rpc_pb2.WatchCreateRequest(
            key=request.key, range_end=request.range_end, start_revision=response.header.revision + 1
        )
        with suppress(Compacted):
            async with AsyncWatch(connection, changes) as watch:
                while True:
                    leader = next(iter(queue.values()), None)
                    if leader and leader != reported:
                        reported = leader
                        yield leader
                    for event in await watch.poll():
                        if event.type == "PUT":
                            queue[event.kv.key] = event.kv
                        else:
                            del queue[event.kv.key]


def _read_queue(name: bytes) -> rpc_pb2.RangeRequest:
    return rpc_pb2.RangeRequest(key=name + b"/", range_end=name + b"0", sort_target="CREATE", sort_order="ASCEND")
