"""Applies each write at most once, and finds out what became of one whose response is lost.

To send a write again is not safe: its first copy may wait in a frozen member, and be applied after any later write. So
each write is a transaction with the condition that the *fence*, a key that all clients share, is unchanged. After a
lost response:

1. The client writes the fence. From then on the first copy cannot succeed, wherever it is.
2. `lost_writes` looks for the write in the history up to that revision.
3. If it is not there, the client sends it again with the new fence.

The writes that other clients have in flight fail at the new fence without effect, and are sent again, too. Without a
fence, or without the permission for it, every lost response is an OutcomeUnknown.
"""

import math
from collections.abc import Callable
from functools import lru_cache

from minik8s.store.client.connection import Attempts, FailoverConnection
from minik8s.store.client.errors import LockLost, OutcomeUnknown, PermissionDenied, StoreError
from minik8s.store.client.lost_writes import LostWrite
from minik8s.store.client.operations import Compare, Get, LockReference, check_lock
from minik8s.store.client.results import TxnResult, decode_txn
from minik8s.wire.etcd import rpc_pb2

FENCE_KEY = "minik8s.write_fence"
_REVISION_AGE_MAX_S = 1.0  # An older revision would make the history to search long, or compacted.
_PATIENCE_WITHOUT_FENCE = 4  # Then only the response can tell the outcome, so it is worth a longer wait.


class FencedWriter:
    """Sends the transactions of one client. Threads or tasks can share it."""

    def __init__(self, connection: FailoverConnection, fence_key: bytes) -> None:
        self._connection, self._fence_key = connection, fence_key
        self._fence_revision: int | None = None  # as last seen; 0 if the key does not exist; None without a fence
        self._revision = 0  # one that the store has had
        self._revision_seen_s = -math.inf
        self.on_lock_lost: dict[bytes, Callable[[], None]] = {}  # by the key of each lock that is held

    def note_revision(self, revision: int) -> None:
        """Remember that the store has reached a revision. All later writes come after it."""
        self._revision = max(self._revision, revision)

    async def commit(self, txn: rpc_pb2.TxnRequest, lock: LockReference | None) -> TxnResult:
        """Execute a transaction, with a lock only while it is held. Raises StoreError, TypeError."""
        if lock:
            check_lock(lock)
        attempts = self._connection.new_attempts()
        if self._fence_key and self._connection.now_s() - self._revision_seen_s > _REVISION_AGE_MAX_S:
            await self._read_fence(attempts)
        if self._fence_revision is None:
            attempts.timeout_s *= _PATIENCE_WITHOUT_FENCE
        while True:
            fence_revision, known_revision = self._fence_revision, self._revision
            request = self._add_conditions(txn, fence_revision, lock)
            try:
                response = await self._connection.call(
                    "KV/Txn", request, rpc_pb2.TxnResponse, attempts, is_repeatable=False
                )
            except OutcomeUnknown as loss:
                try:
                    if fence_revision is None:
                        raise StoreError("the client has no fence key that it may use")
                    last_revision = await self._raise_fence(fence_revision, attempts)
                    revisions = range(known_revision + 1, last_revision + 1)
                    result = await LostWrite(self._connection, attempts, txn, lock, revisions).find_result()
                except StoreError as error:
                    raise OutcomeUnknown(f"the write got no response ({loss}), and may be applied: {error}") from None
                self.note_revision(last_revision)
                if result:
                    return result
                continue
            revision = response.header.revision
            self.note_revision(revision)
            self._revision_seen_s = attempts.sent_s
            if response.succeeded:
                inner = response.responses[0].response_txn if _needs_nesting(txn) else response
                return decode_txn(inner, revision)
            if fence_revision is not None:
                self._fence_revision = seen_revision = _mod_revision(response.responses[0].response_range)
                if seen_revision != fence_revision:
                    continue
            assert lock
            if give_up := self.on_lock_lost.get(lock.key):
                give_up()
            raise LockLost(f"the client does not hold {lock.key!r} any more, so nothing was written")

    def _add_conditions(self, txn: rpc_pb2.TxnRequest, fence_revision: int | None, lock: LockReference | None) -> bytes:
        """Return the encoded request. Protobuf merges messages that follow each other, so nothing is copied."""
        if _needs_nesting(txn):
            txn = rpc_pb2.TxnRequest(success=[rpc_pb2.RequestOp(request_txn=txn)])
        request = txn.SerializeToString()
        if fence_revision is not None:
            request += _fence_condition(self._fence_key, fence_revision)
        if lock:
            is_held = Compare.create_revision(lock.key, "==", lock.revision)
            request += rpc_pb2.TxnRequest(compare=[is_held.message]).SerializeToString()
        return request

    async def _read_fence(self, attempts: Attempts) -> None:
        try:
            response = await self._connection.range(rpc_pb2.RangeRequest(key=self._fence_key), attempts)
        except PermissionDenied:
            self._fence_revision = None
        else:
            # The revision of a restored store can be lower than the one that was known.
            self._revision, self._fence_revision = response.header.revision, _mod_revision(response)
        self._revision_seen_s = attempts.sent_s

    async def _raise_fence(self, fence_revision: int, attempts: Attempts) -> int:
        """Change the fence, unless another write has. Returns a revision at which it has changed."""
        put = rpc_pb2.TxnRequest(success=[{"request_put": {"key": self._fence_key, "value": b"%d" % fence_revision}}])
        response = await self._connection.repeatable_txn(self._add_conditions(put, fence_revision, None), attempts)
        if response.succeeded:
            self._fence_revision = response.header.revision
        else:
            self._fence_revision = _mod_revision(response.responses[0].response_range)
        return response.header.revision


def _needs_nesting(txn: rpc_pb2.TxnRequest) -> bool:
    """Whether a transaction has branches of its own. Others take the conditions directly, which costs less."""
    return bool(txn.compare or txn.failure)


@lru_cache(16)
def _fence_condition(key: bytes, revision: int) -> bytes:
    """Return an encoded transaction that tests the fence, and reads it if it has changed."""
    is_unchanged = Compare.mod_revision(key, "==", revision)
    return rpc_pb2.TxnRequest(compare=[is_unchanged.message], failure=[Get(key).message]).SerializeToString()


def _mod_revision(response: rpc_pb2.RangeResponse) -> int:
    return response.kvs[0].mod_revision if response.kvs else 0
