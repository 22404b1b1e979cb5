"""Rebuilds the indexes of `mvcc` from the versions in a snapshot. Pure, and in steps, as there may be millions."""

from collections.abc import Iterable, Iterator
from itertools import chain

from sortedcontainers import SortedList

from minik8s.store.state.key_versions import (
    KeyVersion,
    MvccSnapshot,
    encoded_size_bytes,
    index_size_bytes,
)
from minik8s.store.steps import Steps, in_parts, sort_steps


class MvccLoader:
    """Collects the versions of a snapshot by key, and checks that they fit together."""

    def __init__(self, snapshot: MvccSnapshot) -> None:
        self._snapshot = snapshot
        # `Mvcc` takes these over.
        self.versions: dict[bytes, list[KeyVersion]] = {}  # by key, oldest first
        self.keys = SortedList()
        self.live_keys = SortedList()  # those whose newest version is no tombstone
        self.size_bytes = 0
        self.index_bytes = 0
        self._tombstones: list[KeyVersion] = []

    def load_steps(self, old_versions: Iterable[KeyVersion]) -> Steps[None]:
        """Load the versions that precede the first batch, and then the batches. Raises ValueError on a mismatch."""
        snapshot = self._snapshot
        batch_count = len(snapshot.batches)
        if snapshot.first_batch + batch_count != snapshot.revision + 1:
            raise ValueError(f"{batch_count} batches from {snapshot.first_batch} on do not end at {snapshot.revision}")
        yield from self._load_old_versions(old_versions)
        yield from self._load_batches()
        yield from self._index_keys()

    def _load_old_versions(self, old_versions: Iterable[KeyVersion]) -> Steps[None]:
        versions = self.versions
        first_batch = self._snapshot.first_batch
        for part in in_parts(old_versions):
            for record in part:
                if record.mod_revision >= first_batch or record.key in versions:
                    raise ValueError(f"a version of revision {record.mod_revision} among the old ones")
                versions[record.key] = [record]
            self._count(part)
            yield

    def _load_batches(self) -> Steps[None]:
        versions = self.versions
        compact_revision = self._snapshot.compact_revision
        for part in in_parts(chain.from_iterable(_checked_batches(self._snapshot))):
            for record in part:
                key_versions = versions.get(record.key)
                if key_versions is None:
                    versions[record.key] = [record]
                    continue
                if record.mod_revision == compact_revision:
                    # The key was put and deleted in one revision, and compaction kept only the deletion.
                    self._subtract_sizes([key_versions.pop()])
                key_versions.append(record)
            self._count(part)
            yield

    def _index_keys(self) -> Steps[None]:
        sorted_keys = yield from sort_steps(self.versions)
        self.keys = SortedList(sorted_keys)

        deleted_keys: set[bytes] = set()
        for tombstones in in_parts(self._tombstones):
            deleted_keys.update([record.key for record in tombstones if self.versions[record.key][-1] is record])
            yield

        live_keys: list[bytes] = []
        for keys in in_parts(sorted_keys):
            live_keys += [key for key in keys if key not in deleted_keys] if deleted_keys else keys
            yield
        self.live_keys = SortedList(live_keys)
        yield

    def _count(self, records: list[KeyVersion]) -> None:
        self._tombstones += [record for record in records if not record.version]
        self.size_bytes += encoded_size_bytes(records)
        self.index_bytes += index_size_bytes(records)

    def _subtract_sizes(self, records: list[KeyVersion]) -> None:
        self.size_bytes -= encoded_size_bytes(records)
        self.index_bytes -= index_size_bytes(records)


def _checked_batches(snapshot: MvccSnapshot) -> Iterator[tuple[KeyVersion, ...]]:
    """Yield the batches. Raises ValueError for a change that is in the batch of another revision."""
    for revision, batch in enumerate(snapshot.batches, snapshot.first_batch):
        for record in batch:
            if record.mod_revision != revision:
                raise ValueError(f"a version of revision {record.mod_revision} in the batch of {revision}")
        yield batch
