"""The compressed form of objects in the store."""

from minik8s.api.encoding import store_values
from minik8s.api.encoding.store_values import compress, decompress


def test_a_value_that_holds_more_than_the_limit_stays_compressed(monkeypatch):
    monkeypatch.setattr(store_values, "JSON_BYTES_MAX", 1000)
    small, large = compress(b"a" * 999), compress(b"a" * 1001)
    assert (decompress(small + b" "), decompress(large)) == (b"a" * 999 + b" ", large)
