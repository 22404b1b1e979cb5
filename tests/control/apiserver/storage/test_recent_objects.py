"""What an apiserver knows of objects without asking: the newer of what its cache has and what it wrote itself."""

from minik8s.control.apiserver.storage.recent_objects import RecentObjectCache
from minik8s.control.apiserver.storage.stored_object import StoredObject


def at(revision, key=b"a"):
    return StoredObject(key, b"{}", revision, 1, 1)


def test_lookup_returns_the_newer_of_the_cached_and_the_last_written_object():
    cached = {}
    recent = RecentObjectCache(cached.get)
    assert recent.find(b"a") is None
    recent.record_write(at(5))
    assert recent.find(b"a") == at(5)
    cached[b"a"] = at(4)
    assert recent.find(b"a") == at(5)
    cached[b"a"] = at(6)
    assert recent.find(b"a") == at(6)
    recent.record_deletion(b"a", 7)
    assert recent.find(b"a") is None
    cached[b"a"] = at(8)
    assert recent.find(b"a") == at(8)


def test_recent_writes_cache_drops_the_oldest_entries():
    recent = RecentObjectCache()
    for number in range(300):
        recent.record_write(at(number + 1, b"%d" % number))
    assert recent.find(b"0") is None
    assert recent.find(b"299") == at(300, b"299")


def test_a_write_is_forgotten_when_the_cache_has_passed_it_and_lacks_the_object():
    recent = RecentObjectCache(lambda key: None, lambda: 6)
    recent.record_write(at(5))
    assert recent.find(b"a") is None
