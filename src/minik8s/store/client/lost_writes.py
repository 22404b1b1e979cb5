"""Finds out from the history of its keys whether a write without a response was applied. Called by `writer`.

The write can only have happened between two known revisions. If its keys show no trace of it there, it was not applied,
or changed nothing. A trace proves less, because another client may have made the same change. So a write counts as
applied only where that makes no difference:

- It has no conditions and no reads, whose results would be another client's.
- Its keys are still as it would have left them, so no later write is overtaken.
- It deletes nothing, unless under a lock. Otherwise two clients could both believe that they have deleted a key.
"""

from collections.abc import AsyncIterator

from minik8s.store.client.connection import Attempts, FailoverConnection
from minik8s.store.client.errors import OutcomeUnknown
from minik8s.store.client.operations import LockReference
from minik8s.store.client.results import TxnResult
from minik8s.wire.etcd import rpc_pb2

_READS_MAX = 128  # in one transaction, as etcd allows by default


class LostWrite:
    """A write that was applied at one of `revisions`, or never will be."""

    def __init__(
        self,
        connection: FailoverConnection,
        attempts: Attempts,
        txn: rpc_pb2.TxnRequest,
        lock: LockReference | None,
        revisions: range,
    ) -> None:
        self._connection, self._attempts = connection, attempts
        self._txn, self._lock, self._revisions = txn, lock, revisions

    async def find_result(self) -> TxnResult | None:
        """Return the result of the write; None if it has changed nothing. Raises OutcomeUnknown, StoreError."""
        revision = 0
        for branch in (self._txn.success, self._txn.failure):
            puts = [operation.request_put for operation in branch if operation.HasField("request_put")]
            if puts:  # Every put leaves a trace, so one suffices.
                revision = max(revision, await self._find_last_put(puts[0]))
                continue
            for operation in branch:
                if operation.HasField("request_delete_range"):
                    revision = max(revision, await self._find_last_deletion(operation.request_delete_range))
        if not revision:
            return None
        if result := await self._confirm(revision):
            return result
        raise OutcomeUnknown(f"revision {revision} has such a change, but another client may have made it")

    async def _find_last_put(self, put: rpc_pb2.PutRequest) -> int:
        last = 0
        reads = [rpc_pb2.RangeRequest(key=put.key, revision=at, min_mod_revision=at) for at in self._revisions]
        async for revision, response in self._read_all(reads):
            if _shows_put(response, put, revision):
                last = revision
        return last

    async def _find_last_deletion(self, deletion: rpc_pb2.DeleteRangeRequest) -> int:
        last = previous_count = 0
        reads = [_count_keys(deletion, at) for at in range(self._revisions.start - 1, self._revisions.stop)]
        async for revision, response in self._read_all(reads):
            if previous_count and not response.count:
                last = revision
            previous_count = response.count
        return last

    async def _confirm(self, revision: int) -> TxnResult | None:
        """Return the result of the write at this revision, if it counts as applied there."""
        if self._txn.compare or not await self._had_lock(revision):
            return None
        deleted_keys: set[bytes] = set()
        for operation in self._txn.success:
            if operation.HasField("request_put"):
                put = operation.request_put
                latest = await self._read(rpc_pb2.RangeRequest(key=put.key, revision=self._revisions[-1]))
                if not _shows_put(latest, put, revision):
                    return None
            elif operation.HasField("request_delete_range") and self._lock:
                deletion = operation.request_delete_range
                for at in (revision, self._revisions[-1]):
                    if (await self._read(_count_keys(deletion, at))).count:
                        return None
                before = rpc_pb2.RangeRequest(
                    key=deletion.key, range_end=deletion.range_end, revision=revision - 1, keys_only=True
                )
                deleted_keys.update(kv.key for kv in (await self._read(before)).kvs)
            else:
                return None
        return TxnResult(succeeded=True, revision=revision, ranges=[], deleted=len(deleted_keys))

    async def _had_lock(self, revision: int) -> bool:
        if not self._lock:
            return True
        response = await self._read(rpc_pb2.RangeRequest(key=self._lock.key, revision=revision))
        return any(kv.create_revision == self._lock.revision for kv in response.kvs)

    async def _read(self, request: rpc_pb2.RangeRequest) -> rpc_pb2.RangeResponse:
        return await self._connection.range(request, self._attempts)

    async def _read_all(self, reads: list[rpc_pb2.RangeRequest]) -> AsyncIterator[tuple[int, rpc_pb2.RangeResponse]]:
        for start in range(0, len(reads), _READS_MAX):
            batch = reads[start : start + _READS_MAX]
            txn = rpc_pb2.TxnRequest(success=[rpc_pb2.RequestOp(request_range=read) for read in batch])
            response = await self._connection.repeatable_txn(txn, self._attempts)
            for read, result in zip(batch, response.responses, strict=True):
                yield read.revision, result.response_range


def _shows_put(response: rpc_pb2.RangeResponse, put: rpc_pb2.PutRequest, revision: int) -> bool:
    return any((kv.mod_revision, kv.value, kv.lease) == (revision, put.value, put.lease) for kv in response.kvs)


def _count_keys(deletion: rpc_pb2.DeleteRangeRequest, revision: int) -> rpc_pb2.RangeRequest:
    return rpc_pb2.RangeRequest(key=deletion.key, range_end=deletion.range_end, revision=revision, count_only=True)
