"""The index of watched ranges finds what a scan of all ranges finds."""

import itertools
import random

from minik8s.store.services.range_index import RangeIndex
from minik8s.store.state.key_versions import FROM_KEY, in_range

KEYS = [bytes(key) for length in (1, 2, 3) for key in itertools.product((0, 1, 2, 255), repeat=length)]


def test_index_agrees_with_a_scan_while_ranges_come_and_go():
    rng, index, ranges = random.Random(1), RangeIndex(), []
    for _ in range(3000):
        key, end = sorted(rng.sample(KEYS, 2))
        new = (key, rng.choice([end, end, b"", FROM_KEY, KEYS[(KEYS.index(key) + 1) % len(KEYS)]]))
        if new not in ranges:
            ranges.append(new)
            index.add(*new)
        if len(ranges) > 12:
            index.remove(*ranges.pop(rng.randrange(12)))
        keys = rng.sample(KEYS, rng.choice([1, 3, 14]))
        expected = [key_range for key_range in ranges if any(in_range(key, *key_range) for key in keys)]
        assert sorted(index.containing_any(keys)) == sorted(expected)
