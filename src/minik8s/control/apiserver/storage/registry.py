"""Reads and writes objects in the store, with optimistic concurrency.

Called by the write pipeline and `reader`; calls `store`, and `fenced_writes` to execute each write exactly once.
`stored_object` defines keys and values. If the outcome of a write stays unknown, because the store has no leader, the
client gets 504 Timeout, never success or failure.
"""

import random
from collections.abc import Callable, Iterable, Mapping, Sequence

import msgspec

from minik8s.api import errors
from minik8s.api.errors import StatusError
from minik8s.control.apiserver.resource import Document
from minik8s.control.apiserver.storage.fenced_writes import ExactlyOnceWriter
from minik8s.control.apiserver.storage.recent_objects import RecentObjectCache
from minik8s.control.apiserver.storage.store import Store, StoreError
from minik8s.control.apiserver.storage.stored_object import (
    CLAIMS,
    ROOT,
    RevisionGuard,
    StoredObject,
    encode,
    prefix_end,
    stored_from_key_value,
)
from minik8s.wire.etcd import rpc_pb2 as rpc

_WRITE_ID_HEX_DIGITS = 16


class ListPage(msgspec.Struct, frozen=True):
    """One page of a list: objects in a range of keys at one revision."""

    items: list[StoredObject]
    revision: int  # the requested revision, or that of the store
    remaining: int  # keys after this page


class RelatedObjectWrite(msgspec.Struct, frozen=True):
    """Another object that a write replaces in the same transaction, provided that it is still at `revision`."""

    key: bytes
    revision: int
    document: Document


class RelatedObjectChanged(Exception):
    """Another object that the transaction depends on has changed."""


class ObjectChangedSinceRead(Exception):
    """The object has changed since it was read. `current` is its new state, or None if it was deleted."""

    def __init__(self, current: StoredObject | None) -> None:
        super().__init__("superseded")
        self.current = current


class UniqueValueTaken(Exception):
    """The write needs unique values (such as an IP address) that another object holds. `names` lists them."""

    def __init__(self, names: Sequence[str]) -> None:
        super().__init__(f"already claimed: {', '.join(names)}")
        self.names = tuple(names)


class Registry:
    """Reads and writes objects in the store. All methods raise StatusError if the store fails."""

    def __init__(
        self,
        store: Store,
        *,
        rng: random.Random,
        recent: RecentObjectCache | None = None,
        known_revision: Callable[[], int] = lambda: 0,
        settle_timeout_s: float = 8.0,
    ) -> None:
        """`known_revision` returns a recent revision of the store, from which on the outcome of a write is searched."""
        self.store = store
        self._recent = recent or RecentObjectCache()
        self._rng = rng
        self._writes = ExactlyOnceWriter(
            store, rng=rng, known_revision=known_revision, settle_timeout_s=settle_timeout_s
        )

    async def get(self, key: bytes) -> StoredObject | None:
        """Returns the newest state of an object (linearizable), or None if it does not exist."""
        response = await self._read_range(rpc.RangeRequest(key=key, limit=1))
        return stored_from_key_value(response.kvs[0]) if response.kvs else None

    async def get_recent(self, key: bytes) -> StoredObject | None:
        """Returns the newest or a recent state of an object.

        If it is outdated, a write based on it raises ObjectChangedSinceRead.
        """
        return self._recent.find(key) or await self.get(key)

    async def list_page(self, prefix: bytes, *, start: bytes = b"", limit: int = 0, revision: int = 0) -> ListPage:
        """Returns objects below `prefix`, from the key `start` on, at `revision` (0: newest).

        Raises StatusError Expired.
        """
        response = await self._read_range(
            rpc.RangeRequest(key=start or prefix, range_end=prefix_end(prefix), limit=limit, revision=revision)
        )
        items = [stored_from_key_value(kv) for kv in response.kvs]
        return ListPage(items, revision or response.header.revision, response.count - len(items))

    async def current_revision(self) -> int:
        """Returns the newest revision of the store (linearizable).

        It includes every write that completed before this call.
        """
        # As kube-apiserver: any read works, because only the header of the response is used.
        response = await self._read_range(rpc.RangeRequest(key=ROOT, limit=1, keys_only=True))
        return response.header.revision

    async def create(
        self,
        key: bytes,
        document: Document,
        *,
        lease: int = 0,
        acquire: Iterable[str] = (),
        also_write: Sequence[RelatedObjectWrite] = (),
        guards: Sequence[RevisionGuard] = (),
    ) -> StoredObject:
        """Creates an object, and returns it. Raises ObjectChangedSinceRead if it exists, UniqueValueTaken,
        RelatedObjectChanged.

        The object takes the unique values in `acquire`. The objects in `guards` must be unchanged.
        """
        value = self._encode(document)
        acquire = tuple(acquire)
        txn = _build_txn(key, 0, put=value, lease=lease, acquire=acquire)
        values = self._add_related_writes_to_txn(also_write, txn)
        _add_guards(guards, txn)
        response = await self._commit(txn)
        if response.succeeded:
            revision = response.header.revision
            self._cache_related_writes(also_write, values, revision)
            return self._recent.record_write(StoredObject(key, value, revision, created=revision, version=1))
        self._cache_state_from_failed_txn((*also_write, *guards), response)
        raise _failed_txn_error(response, acquire, expected=None)

    async def create_all(self, documents: Mapping[bytes, Document]) -> bool:
        """Creates up to 128 objects by their keys in one transaction.

        Returns False, and creates none, if one of them exists. If the outcome is unknown, it raises StatusError; the
        caller may then try again.
        """
        txn = rpc.TxnRequest()
        for key, document in documents.items():
            _add_revision_guard(txn, key, 0)
            txn.success.add(request_put={"key": key, "value": self._encode(document)})
        try:
            return bool((await self.store.txn(txn)).succeeded)
        except StoreError as error:
            raise to_status_error(error) from error

    async def update(
        self,
        old: StoredObject,
        document: Document,
        *,
        lease: int = 0,
        acquire: Iterable[str] = (),
        release: Iterable[str] = (),
        also_write: Sequence[RelatedObjectWrite] = (),
        also_delete: Iterable[bytes] = (),
        guards: Sequence[RevisionGuard] = (),
    ) -> StoredObject:
        """Replaces `old` by `document`, and returns the new object. Raises ObjectChangedSinceRead, UniqueValueTaken,
        RelatedObjectChanged.

        The object takes the unique values in `acquire`, and frees those in `release`. The objects at the keys in
        `also_delete` are deleted.
        """
        value = self._encode(document)
        acquire = tuple(acquire)
        txn = _build_txn(old.key, old.revision, put=value, lease=lease, acquire=acquire, release=release)
        also_delete = tuple(also_delete)
        _add_deletions(also_delete, txn)
        values = self._add_related_writes_to_txn(also_write, txn)
        _add_guards(guards, txn)
        response = await self._commit(txn)
        if response.succeeded:
            self._record_deletions(also_delete, response.header.revision)
            self._cache_related_writes(also_write, values, response.header.revision)
            updated = StoredObject(old.key, value, response.header.revision, old.created, old.version + 1)
            return self._recent.record_write(updated)
        self._cache_state_from_failed_txn((*also_write, *guards), response)
        raise _failed_txn_error(response, acquire, expected=old)

    async def delete(
        self,
        old: StoredObject,
        *,
        release: Iterable[str] = (),
        also_delete: Iterable[bytes] = (),
        guards: Sequence[RevisionGuard] = (),
    ) -> int:
        """Deletes `old`, and the objects at the keys in `also_delete`. Returns the revision.

        Raises ObjectChangedSinceRead.
        """
        txn = _build_txn(old.key, old.revision, put=None, release=release)
        also_delete = tuple(also_delete)
        _add_deletions(also_delete, txn)
        _add_guards(guards, txn)
        response = await self._commit(txn)
        if response.succeeded:
            self._record_deletions((old.key, *also_delete), response.header.revision)
            return response.header.revision
        raise _failed_txn_error(response, (), expected=old)

    def _add_related_writes_to_txn(self, also_write: Sequence[RelatedObjectWrite], txn: rpc.TxnRequest) -> list[bytes]:
        """Adds the replacement of other objects to a transaction. Returns their encoded values."""
        values = [self._encode(each.document) for each in also_write]
        for each, value in zip(also_write, values, strict=True):
            _add_revision_guard(txn, each.key, each.revision)
            txn.success.add(request_put={"key": each.key, "value": value})
            txn.failure.add(request_range={"key": each.key})
        return values

    def _cache_related_writes(
        self, also_write: Sequence[RelatedObjectWrite], values: Sequence[bytes], revision: int
    ) -> None:
        """Records the other objects that a transaction replaced, so that the next write starts with their new state."""
        for each, value in zip(also_write, values, strict=True):
            before = self._recent.find(each.key)
            if before and before.revision == each.revision:
                self._recent.record_write(StoredObject(each.key, value, revision, before.created, before.version + 1))

    def _record_deletions(self, keys: Iterable[bytes], revision: int) -> None:
        """Records that objects were deleted."""
        for key in keys:
            self._recent.record_deletion(key, revision)

    def _cache_state_from_failed_txn(
        self, objects: Sequence[RevisionGuard | RelatedObjectWrite], response: rpc.TxnResponse
    ) -> None:
        """Records the state of other objects that a rejected transaction returned, so that a retry uses it."""
        for each, answer in zip(reversed(objects), reversed(response.responses), strict=False):
            if kvs := answer.response_range.kvs:
                self._recent.record_write(stored_from_key_value(kvs[0]))
            else:
                self._recent.record_deletion(each.key, response.header.revision)

    def _encode(self, document: Document) -> bytes:
        return encode(document, f"{self._rng.getrandbits(4 * _WRITE_ID_HEX_DIGITS):0{_WRITE_ID_HEX_DIGITS}x}")

    async def _read_range(self, request: rpc.RangeRequest) -> rpc.RangeResponse:
        try:
            return await self.store.range(request)
        except StoreError as error:
            raise to_status_error(error) from error

    async def _commit(self, txn: rpc.TxnRequest) -> rpc.TxnResponse:
        try:
            return await self._writes.commit(txn)
        except StoreError as error:
            raise to_status_error(error) from error


def _build_txn(
    key: bytes,
    revision: int,
    *,
    put: bytes | None,
    lease: int = 0,
    acquire: Sequence[str] = (),
    release: Iterable[str] = (),
) -> rpc.TxnRequest:
    """Returns a transaction that puts or deletes a key if it is at `revision` and the unique values are free.

    Otherwise the transaction returns their current values.
    """
    txn = rpc.TxnRequest()  # Filled in place, because protobuf copies submessages.
    _add_revision_guard(txn, key, revision)
    if put is None:
        txn.success.add(request_delete_range={"key": key})
    else:
        txn.success.add(request_put={"key": key, "value": put, "lease": lease})
    txn.failure.add(request_range={"key": key})
    for claim in map(_unique_value_key, acquire):
        _add_revision_guard(txn, claim, 0)
        txn.success.add(request_put={"key": claim, "value": key})
        txn.failure.add(request_range={"key": claim})
    for claim in map(_unique_value_key, release):
        txn.success.add(request_delete_range={"key": claim})
    return txn


def _add_guards(guards: Sequence[RevisionGuard], txn: rpc.TxnRequest) -> None:
    for guard in guards:
        _add_revision_guard(txn, guard.key, guard.revision)
        txn.failure.add(request_range={"key": guard.key})


def _add_deletions(keys: Iterable[bytes], txn: rpc.TxnRequest) -> None:
    """Adds the deletion of other objects to a transaction, regardless of their state."""
    for key in keys:
        txn.success.add(request_delete_range={"key": key})


def _add_revision_guard(txn: rpc.TxnRequest, key: bytes, revision: int) -> None:
    """Adds the condition that a key is at `revision` (0: absent) to a transaction."""
    txn.compare.add(key=key, target=rpc.Compare.MOD, result=rpc.Compare.EQUAL, mod_revision=revision)


def _unique_value_key(claim: str) -> bytes:
    return ROOT + f"{CLAIMS}{claim}".encode()


def _current_object(response: rpc.TxnResponse) -> StoredObject | None:
    kvs = response.responses[0].response_range.kvs
    return stored_from_key_value(kvs[0]) if kvs else None


def _failed_txn_error(response: rpc.TxnResponse, acquire: Sequence[str], expected: StoredObject | None) -> Exception:
    """Returns the exception for a failed transaction: ObjectChangedSinceRead, UniqueValueTaken or RelatedObjectChanged.

    For a new object, unique values come first, because upstream allocates them before it looks for the object.
    """
    current = _current_object(response)
    is_expected = (current and current.revision) == (expected and expected.revision)
    if is_expected or expected is None:
        answers = zip(acquire, response.responses[1:], strict=False)  # Further responses belong to other guards.
        if taken := [claim for claim, answer in answers if answer.response_range.kvs]:
            return UniqueValueTaken(taken)
    return RelatedObjectChanged() if is_expected else ObjectChangedSinceRead(current)


def to_status_error(error: StoreError) -> StatusError:
    """Returns the error for the client after a failure of the store with a known outcome."""
    if error.is_compacted:
        return errors.expired("The resourceVersion for the provided list is too old.")
    if error.code == "OUT_OF_RANGE":
        return errors.timeout("Too large resource version")
    if "request is too large" in error.text:
        return StatusError("RequestEntityTooLarge", error.text)
    if error.code in ("UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED", "RESOURCE_EXHAUSTED"):
        # Without Retry-After, because retries were made here; kubectl would silently retry ten more times.
        return errors.service_unavailable(f"the store is not available: {error.text}", retry_after_s=0)
    return errors.internal(f"{error.code}: {error.text}")
