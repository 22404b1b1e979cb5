"""Keeps recently read and written objects, so that a write can start without reading the store.

Used by `registry`. Objects come from the watch cache, or from the last writes of this API server. If one is outdated,
the write fails, because it is guarded by its revision, and is retried. Limit: the last 256 writes; the cache has a
write about a millisecond after its response.
"""

from collections.abc import Callable

from minik8s.control.apiserver.storage.stored_object import StoredObject
from minik8s.kit.data.bounded_cache import BoundedCache

_WRITES_MAX = 256


class RecentObjectCache:
    """The recent state of objects, as known to one API server without reading the store."""

    def __init__(
        self,
        cached: Callable[[bytes], StoredObject | None] = lambda key: None,
        cache_revision: Callable[[], int] = lambda: 0,
    ) -> None:
        """`cached` returns an object of the watch cache, and `cache_revision` the revision of that cache."""
        self._cache_revision = cache_revision
        self._cached = cached
        self._written: BoundedCache[bytes, tuple[int, StoredObject | None]] = BoundedCache(_WRITES_MAX)  # with revision

    def find(self, key: bytes) -> StoredObject | None:
        """Returns the object at a key, or None if it does not exist or is unknown."""
        cached = self._cached(key)
        revision, written = self._written.get(key, (0, None))
        if revision <= self._cache_revision():  # The cache has seen that write, and perhaps a deletion after it.
            return cached
        return cached if cached and cached.revision > revision else written

    def record_write(self, stored: StoredObject) -> StoredObject:
        """Records an object that was just written, and returns it."""
        self._written.put(stored.key, (stored.revision, stored))
        return stored

    def record_deletion(self, key: bytes, revision: int) -> None:
        """Records that an object was deleted at `revision`."""
        self._written.put(key, (revision, None))
