"""Caches stay within their limits, and drop their oldest entries first."""

from minik8s.kit.data.bounded_cache import BoundedCache, ExpiringCache, SizeLimitedCache, cached_for_short_texts
from tests.helpers.clocks import HandClock


def test_full_cache_evicts_the_least_recently_written_entry():
    cache = BoundedCache(2)
    assert [cache.put(key, number) for number, key in enumerate("abac")] == [0, 1, 2, 3]
    assert list(cache.items()) == [("a", 2), ("c", 3)]


def test_reading_an_entry_does_not_extend_its_lifetime():
    clock = HandClock()
    cache = ExpiringCache(2, clock)
    cache.put("short", False, 10)
    cache.put("long", True, 20)
    clock.at_s += 9
    assert (cache.get("short"), cache.get("long")) == (False, True)
    clock.at_s += 1
    assert (cache.get("short"), cache.get("long")) == (None, True)


def test_a_full_expiring_cache_keeps_the_entries_that_are_read():
    cache = ExpiringCache(2, HandClock())
    for key in "abc":
        cache.get("a")
        cache.put(key, key, 10)
    assert [cache.get(key) for key in "abc"] == ["a", None, "c"]


def test_sized_cache_counts_a_replaced_entry_once_and_stays_within_its_size_limit():
    cache = SizeLimitedCache(6, lambda key, value: len(value))
    for key in "abb":
        cache.put(key, b"123")
    assert (cache.get("a"), cache.get("b")) == (b"123", b"123")
    cache.put("c", b"1")
    assert [cache.get(key) for key in "abc"] == [None, b"123", b"1"]
    assert cache.put("d", b"1234567") == b"1234567"
    assert [cache.get(key) for key in "bcd"] == [None, None, None]


def test_only_short_texts_are_cached():
    computed = []
    remember = cached_for_short_texts(10)(computed.append)
    for text in ("short", "long" * 100) * 2:
        remember(text)
    assert computed == ["short", "long" * 100, "long" * 100]
