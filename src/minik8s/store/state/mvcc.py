"""The keys of the store with all versions since the last compaction (MVCC). In memory, the same on every member. Pure.

`state_machine` writes through `txn`; `range` and `watch` read. A version is stored as an encoded KeyValue, so that
responses and events are created by joining bytes. A deletion is also a version, a tombstone. Its KeyValue has the
fields of a DELETE event: key and mod_revision.

Revisions have no gaps. Revision 1 is the empty store, and each later one is one batch of changes, in their order. So
`changes_at(r)` finds the changes of a revision by index.

A compaction takes effect for readers at once. Deleting the versions of many revisions would block the event loop, so
`purge_compacted` does that in steps. Until then, only `size_bytes` shows them.
"""

import zlib
from bisect import bisect_right
from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from itertools import chain, islice
from typing import NamedTuple

from sortedcontainers import SortedList

from minik8s.kit.data.bounded_cache import BoundedCache
from minik8s.store import protobuf_encoding
from minik8s.store.errors import COMPACTED, FUTURE_REVISION, EtcdError
from minik8s.wire.etcd import kv_pb2

FROM_KEY = b"\0"
"""As a range_end: all keys from `key` on."""
_SWEPT_AT_ONCE = 2000  # versions; a few milliseconds
_COUNTS_MAX = 64
_VERSION_OVERHEAD_BYTES = 400  # the objects of a version that has a key and a revision to itself


class KeyVersion(NamedTuple):
    """One version of a key in the store, with its value in encoded form."""

    key: bytes
    create_revision: int
    mod_revision: int
    version: int  # 0 marks a tombstone
    lease: int
    framed: bytes  # the whole as mvccpb.KeyValue, as field 2: of RangeResponse (kvs), Event (kv), PutResponse (prev_kv)

    @property
    def value(self) -> bytes:
        """The value, decoded at each access: most readers need only the encoded record."""
        return self.key_value().value

    def key_value(self) -> kv_pb2.KeyValue:
        """Decode the record to a message."""
        return kv_pb2.Event.FromString(self.framed).kv


def _mod_revision(record: KeyVersion) -> int:
    return record.mod_revision


def _version_at(versions: list[KeyVersion], revision: int) -> KeyVersion | None:
    record = versions[-1]
    if revision and record.mod_revision > revision:
        index = bisect_right(versions, revision, key=_mod_revision)
        if not index:
            return None
        record = versions[index - 1]
    return record if record.version else None


def _count_compactable_versions(versions: list[KeyVersion], revision: int) -> int:
    """Return how many of the oldest versions of a key a compaction at `revision` deletes."""
    newest = bisect_right(versions, revision, key=_mod_revision) - 1
    if newest < 0:
        return 0
    record = versions[newest]
    return newest if record.version or record.mod_revision == revision else newest + 1


class MvccSnapshot(NamedTuple):
    """The keys and their history at one moment. References only: what they refer to never changes."""

    revision: int
    compact_revision: int
    first_batch: int
    versions: list[list[KeyVersion]]  # of each key; versions after `revision` may have been appended since
    batches: list[tuple[KeyVersion, ...]]

    def older_versions(self) -> Iterator[KeyVersion]:
        """Yield the versions older than the first batch. Only the oldest version of a key that is not compacted can be
        one."""
        for versions in self.versions:
            if versions[0].mod_revision >= self.first_batch:
                continue
            is_plain = len(versions) == 1 and versions[0].version
            oldest = 0 if is_plain else _count_compactable_versions(versions, self.compact_revision)
            if oldest < len(versions) and versions[oldest].mod_revision < self.first_batch:
                yield versions[oldest]


class PinnedRange:
    """The keys of a range at one moment. The versions that they had stay readable, also if they are compacted."""

    def __init__(self, keys: list[bytes], versions: dict[bytes, list[KeyVersion]], compact_revision: int) -> None:
        self.keys = keys  # in order, including deleted ones
        self._versions = versions  # shared with Mvcc, which appends later versions
        self._kept: dict[bytes, list[KeyVersion]] = {}
        self._compact_revision = compact_revision

    def keep(self, key: bytes) -> None:
        """Keep the versions of a key, before a compaction replaces their list."""
        self._kept.setdefault(key, self._versions[key])

    def get(self, key: bytes, revision: int) -> KeyVersion | None:
        """Return the version of one of `keys` at `revision`, or None if it did not exist then."""
        return _version_at(self._kept.get(key) or self._versions[key], revision)

    def uncompacted_versions(self, key: bytes) -> list[KeyVersion]:
        """Return the versions of one of `keys` that were not compacted at that moment, and perhaps later ones."""
        versions = self._kept.get(key) or self._versions[key]
        return versions[_count_compactable_versions(versions, self._compact_revision) :]


class Mvcc:
    """All keys with their versions. Changes are collected under revision + 1 until `commit`; reads see them."""

    def __init__(self) -> None:
        self.revision = 1
        self.compact_revision = -1  # as etcd: compaction at 0 is allowed, once
        self.size_bytes = 0  # of all versions held
        self.index_bytes = 0  # an estimate of the memory that they need beyond `size_bytes`
        self._versions: dict[bytes, list[KeyVersion]] = {}  # oldest first; never empty
        self._keys = SortedList()  # the keys of _versions
        self._live = SortedList()  # those whose newest version is no tombstone
        self._batches: list[tuple[KeyVersion, ...]] = []
        self._first_batch = 2  # the revision of _batches[0]
        self._pending: list[KeyVersion] = []
        self._pins: list[PinnedRange] = []
        # Compacted batches whose keys may have versions to delete.
        self._unswept: deque[tuple[KeyVersion, ...]] = deque()
        # The last count of a range at a past revision, for its next page: (end, revision) → (key, count).
        self._counts: BoundedCache[tuple[bytes, int], tuple[bytes, int]] = BoundedCache(_COUNTS_MAX)

    @property
    def read_revision(self) -> int:
        """The revision that a read sees: in a transaction that has written, the one that it will create."""
        return self.revision + 1 if self._pending else self.revision

    @property
    def key_count(self) -> int:
        """The number of keys that exist now."""
        return len(self._live)

    @property
    def version_count(self) -> int:
        """The number of versions, including deletions."""
        self._purge_all_compacted()
        return sum(map(len, self._versions.values()))

    def get(self, key: bytes, revision: int = 0) -> KeyVersion | None:
        """Return the version of `key` at `revision` (0: now), or None if it did not exist then. The revision must be
        available."""
        versions = self._versions.get(key)
        return _version_at(versions, revision) if versions else None

    def range(self, key: bytes, end: bytes, *, revision: int = 0, limit: int = 0) -> tuple[list[KeyVersion], int]:
        """Return the first `limit` (0: all) records of [key, end) in the order of keys, and the number of all matching
        keys.

        Raises EtcdError if `revision` is not available.
        """
        at = self.resolve_revision(revision)
        if not end:
            record = self.get(key, at)
            return ([record], 1) if record else ([], 0)
        if at == self.read_revision:
            first, last = self._range_bounds(self._live, key, end)
            stop = min(last, first + limit) if limit else last
            return [self._versions[k][-1] for k in self._live[first:stop]], max(last - first, 0)
        records = list(islice(self._records_at(key, end, at), min(limit, len(self._keys)) or None))
        return records, self._count_keys_at_revision(key, end, at) if limit and len(records) == limit else len(records)

    def count(self, key: bytes, end: bytes, *, revision: int = 0) -> int:
        """Return the number of keys in [key, end) at `revision`. Raises the same errors as `range`."""
        return self.range(key, end, revision=revision, limit=1)[1]

    def count_candidates(self, key: bytes, end: bytes, revision: int) -> int:
        """Return how many keys `range` visits without a limit. Raises the same errors."""
        keys = self._live if self.resolve_revision(revision) == self.read_revision else self._keys
        first, last = self._range_bounds(keys, key, end)
        return max(last - first, 0)

    @contextmanager
    def pin_range(self, key: bytes, end: bytes) -> Iterator[PinnedRange]:
        """Keep the present keys of [key, end) readable while the state changes."""
        first, last = self._range_bounds(self._keys, key, end)
        pin = PinnedRange(self._keys[first:last], self._versions, self.compact_revision)
        pins = self._pins  # After `replace_state`, the pin has the old versions to itself.
        pins.append(pin)
        try:
            yield pin
        finally:
            pins.remove(pin)

    def resolve_revision(self, revision: int) -> int:
        """Return the revision to read at; 0 or less means now. Raises EtcdError if it is compacted or in the future."""
        if revision <= 0:
            return self.read_revision
        if revision > self.read_revision:
            raise EtcdError(FUTURE_REVISION)
        if revision < self.compact_revision:
            raise EtcdError(COMPACTED)
        return revision

    def changes_at(self, revision: int) -> tuple[KeyVersion, ...]:
        """Return the changes of `revision`, which must be between the compact revision and the current one."""
        return self._batches[revision - self._first_batch] if revision >= self._first_batch else ()

    def put(self, key: bytes, value: bytes, lease: int) -> None:
        """Write a new version of `key`."""
        old = self.get(key)
        revision = self.revision + 1
        created, version = (old.create_revision, old.version + 1) if old else (revision, 1)
        key_value = kv_pb2.KeyValue(
            key=key, create_revision=created, mod_revision=revision, version=version, value=value, lease=lease
        )
        if old is None:
            self._live.add(key)
        self._append_record(KeyVersion(key, created, revision, version, lease, _encode_key_value(key_value)))

    def delete(self, key: bytes) -> None:
        """Delete `key`, which must exist, by writing a tombstone."""
        self.delete_keys([key])

    def delete_keys(self, keys: list[bytes]) -> None:
        """Delete keys, which must exist, in the given order."""
        revision = self.revision + 1
        field, mod_revision = protobuf_encoding.message_field, protobuf_encoding.integer_field(3, revision)
        for key in keys:
            self._append_record(KeyVersion(key, 0, revision, 0, 0, field(2, field(1, key) + mod_revision)))
        if len(keys) * 4 > len(self._live):  # Then a new list takes less time.
            self._live = SortedList(key for key in self._live if self._versions[key][-1].version)
        else:
            for key in keys:
                self._live.remove(key)

    def commit(self) -> bool:
        """Make all changes since the last commit one revision. Returns False if there are none."""
        if not self._pending:
            return False
        self.revision += 1
        self._batches.append(tuple(self._pending))
        self._pending.clear()
        return True

    def compact(self, revision: int) -> None:
        """Delete the versions that no read at or after `revision` can see. Raises EtcdError if there is nothing to
        compact.

        Of each key, the newest version at or below `revision` is kept. A tombstone is kept only if it is exactly at
        that revision: a watch may start there and must see it (etcd's issues 18089, 19179). The next compaction deletes
        it. Only keys that changed since the last compaction are checked. If they are many, `purge_compacted` must
        follow.
        """
        assert not self._pending
        if revision <= self.compact_revision:
            raise EtcdError(COMPACTED)
        if revision > self.revision:
            raise EtcdError(FUTURE_REVISION)
        self._unswept.extend(self._batches[: max(revision - self._first_batch + 1, 0)])
        self.compact_revision = revision
        forgotten = max(revision - self._first_batch, 0)
        del self._batches[:forgotten]
        self._first_batch += forgotten
        self.purge_compacted()

    def purge_compacted(self) -> bool:
        """Delete some of the versions that are compacted. Returns whether more are left."""
        room = _SWEPT_AT_ONCE
        while self._unswept and room:
            batch = self._unswept.popleft()
            if len(batch) > room:
                self._unswept.appendleft(batch[room:])
                batch = batch[:room]
            room -= len(batch)
            for record in batch:
                self._drop_compacted_versions(record.key, self.compact_revision)
        return bool(self._unswept)

    def skip_revisions(self, revisions: int) -> None:
        """Increase the revision as if there had been more changes, all compacted. Clients with an earlier revision must
        list again."""
        assert not self._pending
        if self.revision > self.compact_revision:
            self.compact(self.revision)
        self._purge_all_compacted()
        before = self.changes_at(self.revision)
        self.revision += revisions
        self.compact_revision, self._batches, self._first_batch = self.revision, [], self.revision + 1
        for record in before:
            self._drop_compacted_versions(record.key, self.revision)  # Compaction keeps deletions at that revision.

    def hash_kv(self, revision: int = 0) -> tuple[int, int]:
        """Return the CRC32 of all versions up to `revision`, and that revision. Members with the same history get the
        same hash.

        Hashes are comparable only at equal compact revisions. Raises the same errors as `range`.
        """
        at = self.resolve_revision(revision)
        self._purge_all_compacted()
        crc = 0
        for key in self._keys:
            for record in self._versions[key]:
                if record.mod_revision <= at:
                    crc = zlib.crc32(record.framed, crc)
        return crc, at

    def snapshot(self) -> MvccSnapshot:
        """Return the current state, which can be read while it changes."""
        assert not self._pending
        return MvccSnapshot(
            self.revision, self.compact_revision, self._first_batch, list(self._versions.values()), self._batches[:]
        )

    @classmethod
    def from_snapshot(cls, pin: MvccSnapshot, old: Iterable[KeyVersion]) -> "Mvcc":
        """Create the state from the numbers and batches of a pin and its `old` versions. Raises ValueError if they do
        not match."""
        mvcc = cls()
        mvcc.revision, mvcc.compact_revision, mvcc._first_batch = pin.revision, pin.compact_revision, pin.first_batch
        mvcc._batches = pin.batches
        if pin.first_batch + len(pin.batches) != pin.revision + 1:
            raise ValueError(f"{len(pin.batches)} batches from {pin.first_batch} on do not end at {pin.revision}")
        versions = mvcc._versions
        for record in old:
            if record.mod_revision >= pin.first_batch or record.key in versions:
                raise ValueError(f"a version of revision {record.mod_revision} among the old ones")
            versions[record.key] = [record]
            mvcc.size_bytes += len(record.framed)
        for revision, batch in enumerate(pin.batches, pin.first_batch):
            for record in batch:
                if record.mod_revision != revision:
                    raise ValueError(f"a version of revision {record.mod_revision} in the batch of {revision}")
                held = versions.setdefault(record.key, [])
                if held and revision == pin.compact_revision:
                    # The key was put and deleted in one revision, and compaction kept only the deletion.
                    mvcc.size_bytes -= len(held.pop().framed)
                held.append(record)
                mvcc.size_bytes += len(record.framed)
        mvcc.index_bytes = sum(_index_bytes(key) * len(held) for key, held in versions.items())
        mvcc._keys = SortedList(versions)
        mvcc._live = SortedList(record.key for record in mvcc.live_records())
        return mvcc

    def replace_state(self, other: "Mvcc") -> None:
        """Take over the state of `other`, which must not be used any more."""
        self.__dict__.update(other.__dict__)

    def live_records(self) -> Iterator[KeyVersion]:
        """Yield the newest version of every key that exists now, without order."""
        return (versions[-1] for versions in self._versions.values() if versions[-1].version)

    def _records_at(self, key: bytes, end: bytes, revision: int) -> Iterator[KeyVersion]:
        keys = self._keys.irange(key, None if end == FROM_KEY else end, inclusive=(True, False))
        return (record for candidate in keys if (record := self.get(candidate, revision)))

    def _count_keys_at_revision(self, key: bytes, end: bytes, revision: int) -> int:
        """Count the keys of a range at a past revision, in the cheapest of three ways: from the count for an earlier
        page, from today's count and the changes since, or key by key."""
        first, last = self._range_bounds(self._keys, key, end)
        changes = self.read_revision - revision
        earlier_key, count = self._counts.pop((end, revision), (key, None))
        passed = first - self._keys.bisect_left(earlier_key)
        if count is not None and earlier_key <= key and passed <= min(changes, last - first):
            count -= sum(1 for _ in self._records_at(earlier_key, key, revision)) if passed else 0
        elif changes < last - first:
            later = chain(*self._batches[max(revision + 1 - self._first_batch, 0) :], self._pending)
            # Version 1 creates a key, and version 0 deletes it.
            count = self.count(key, end) + sum(
                -1 if record.version else 1 for record in later if record.version < 2 and in_range(record.key, key, end)
            )
        else:
            count = sum(1 for _ in self._records_at(key, end, revision))
        self._counts.put((end, revision), (key, count))
        return count

    def _purge_all_compacted(self) -> None:
        while self.purge_compacted():
            pass

    def _append_record(self, record: KeyVersion) -> None:
        versions = self._versions.get(record.key)
        if versions is None:
            self._versions[record.key] = [record]
            self._keys.add(record.key)
        else:
            versions.append(record)
        self.size_bytes += len(record.framed)
        self.index_bytes += _index_bytes(record.key)
        self._pending.append(record)

    def _drop_compacted_versions(self, key: bytes, revision: int) -> None:
        versions = self._versions.get(key)
        if versions is None:
            return
        keep = _count_compactable_versions(versions, revision)
        if not keep:
            return
        for pin in self._pins:
            pin.keep(key)
        self.size_bytes -= sum(len(record.framed) for record in versions[:keep])
        self.index_bytes -= _index_bytes(key) * keep
        if keep == len(versions):
            del self._versions[key]
            self._keys.remove(key)
        else:
            # Create a new list, as a pin may refer to the old one.
            self._versions[key] = versions[keep:]

    @staticmethod
    def _range_bounds(keys: SortedList, key: bytes, end: bytes) -> tuple[int, int]:
        return keys.bisect_left(key), len(keys) if end == FROM_KEY else keys.bisect_left(end)


def _index_bytes(key: bytes) -> int:
    return _VERSION_OVERHEAD_BYTES + len(key)


def _encode_key_value(key_value: kv_pb2.KeyValue) -> bytes:
    return protobuf_encoding.message_field(2, key_value.SerializeToString())


def in_range(candidate: bytes, key: bytes, end: bytes) -> bool:
    """Whether a key is in the range [key, end) of a request."""
    if not end:
        return candidate == key
    return key <= candidate and (end == FROM_KEY or candidate < end)
