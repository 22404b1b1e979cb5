"""Rebuilds the indexes of `mvcc` from the versions in a snapshot. Pure, and in steps, as there may be millions."""

from collections.abc import Iterable
from itertools import chain

from sortedcontainers import SortedList

from minik8s.store.state.key_versions import KeyVersion, encoded_size_bytes, index_size_bytes
from minik8s.store.steps import Steps, in_parts, pause_after, sort_steps


class MvccLoader:
    """Collects the versions of a snapshot by key, as they come. Raises ValueError if they do not fit together."""

    def __init__(self, *, revision: int, compact_revision: int, first_batch: int) -> None:
        # `Mvcc` takes these over.
        self.revision = revision
        self.compact_revision = compact_revision
        self.first_batch = first_batch
        self.batches: list[tuple[KeyVersion, ...]] = []
        self.versions: dict[bytes, list[KeyVersion]] = {}  # by key, oldest first
        self.keys = SortedList()
        self.live_keys = SortedList()  # those whose newest version is no tombstone
        self.size_bytes = 0
        self.index_bytes = 0
        self._tombstones: list[KeyVersion] = []

    def add_old_steps(self, old_versions: Iterable[KeyVersion]) -> Steps[None]:
        """Add versions that precede the first batch."""
        versions = self.versions
        for part in in_parts(old_versions):
            for record in part:
                if record.mod_revision >= self.first_batch or record.key in versions:
                    raise ValueError(f"a version of revision {record.mod_revision} among the old ones")
                versions[record.key] = [record]
            self._count(part)
            yield from pause_after(part)

    def add_batches_steps(self, batches: list[tuple[KeyVersion, ...]]) -> Steps[None]:
        """Add the changes of the next revisions."""
        for revision, batch in enumerate(batches, self.first_batch + len(self.batches)):
            for record in batch:
                if record.mod_revision != revision:
                    raise ValueError(f"a version of revision {record.mod_revision} in the batch of {revision}")
        self.batches += batches

        setdefault = self.versions.setdefault
        for part in in_parts(chain.from_iterable(batches)):
            for record in part:
                first_versions = [record]
                key_versions = setdefault(record.key, first_versions)
                if key_versions is not first_versions:
                    self._add_later_version(key_versions, record)
            self._count(part)
            yield from pause_after(part)

    def finish_steps(self) -> Steps[None]:
        """Check that no batch is missing, and sort the keys."""
        batch_count = len(self.batches)
        if self.first_batch + batch_count != self.revision + 1:
            raise ValueError(f"{batch_count} batches from {self.first_batch} on do not end at {self.revision}")

        sorted_keys = yield from sort_steps(self.versions)
        self.keys = _from_sorted(sorted_keys)

        deleted_keys: set[bytes] = set()
        for tombstones in in_parts(self._tombstones):
            deleted_keys.update([record.key for record in tombstones if self.versions[record.key][-1] is record])
            yield

        live_keys = sorted_keys
        if deleted_keys:
            live_keys = []
            for keys in in_parts(sorted_keys):
                live_keys += [key for key in keys if key not in deleted_keys]
                yield
        yield
        self.live_keys = _from_sorted(live_keys)

    def _add_later_version(self, key_versions: list[KeyVersion], record: KeyVersion) -> None:
        if record.mod_revision == self.compact_revision:
            # The key was put and deleted in one revision, and compaction kept only the deletion.
            replaced = [key_versions.pop()]
            self.size_bytes -= encoded_size_bytes(replaced)
            self.index_bytes -= index_size_bytes(replaced)
        key_versions.append(record)

    def _count(self, records: list[KeyVersion]) -> None:
        self._tombstones += [record for record in records if not record.version]
        self.size_bytes += encoded_size_bytes(records)
        self.index_bytes += index_size_bytes(records)


def _from_sorted(keys: list[bytes]) -> SortedList:
    """Return `SortedList(keys)`. That constructor would compare all keys again, in one step."""
    sorted_list = SortedList()
    load = SortedList.DEFAULT_LOAD_FACTOR
    sorted_list._lists = [keys[start : start + load] for start in range(0, len(keys), load)]
    sorted_list._maxes = [part[-1] for part in sorted_list._lists]
    sorted_list._len = len(keys)
    return sorted_list
