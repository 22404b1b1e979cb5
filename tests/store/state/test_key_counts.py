"""`try_count` counts the keys of a past revision only if that visits at most `visits_max` keys or changes."""

import pytest

from minik8s.store.state.key_versions import FROM_KEY
from tests.store.state.machines import delete, machine_after, put

TEN_KEYS = [put(b"%d" % number) for number in range(10)]


def test_many_keys_are_counted_with_few_visits_if_few_have_changed_since():
    mvcc = machine_after(*TEN_KEYS, delete(b"3")).space.mvcc
    assert mvcc.try_count(b"0", b"a", 11, visits_max=3) == 10


@pytest.mark.parametrize("end", [b"a", FROM_KEY])
def test_same_or_next_page_of_a_counted_list_is_counted_with_few_visits(end):
    mvcc = machine_after(*TEN_KEYS, delete(b"0", b"a")).space.mvcc
    assert mvcc.try_count(b"1", end, 11, visits_max=2) is None
    assert mvcc.count(b"1", end, revision=11) == 9
    assert [mvcc.try_count(key, end, 11, visits_max=2) for key in (b"1", b"3", b"6", b"0")] == [9, 7, None, None]


def test_range_that_starts_after_its_end_is_empty_also_after_a_list_with_that_end():
    mvcc = machine_after(*TEN_KEYS, delete(b"0", b"a")).space.mvcc
    assert [mvcc.count(key, b"5", revision=11) for key in (b"4x", b"8")] == [0, 0]
