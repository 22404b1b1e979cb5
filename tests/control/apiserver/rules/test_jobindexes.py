"""The indexes that a success policy names."""

import pytest

from minik8s.control.apiserver.rules.jobindexes import count_indexes, first_common_index


def test_succeeded_indexes_are_counted_including_ranges():
    assert [count_indexes(text, 10) for text in ("", "3", "0,3-5,9")] == [0, 1, 5]


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("5-3", "non-increasing order, previous: 5, current: 3"),
        ("3,1", "non-increasing order, previous: 3, current: 1"),
        ("1-2-3", "at most two parts separated by '-'"),
        ("a", 'cannot convert string to integer for index: "a"'),
        ("10", 'too large index: "10"'),
    ],
)
def test_invalid_index_list_is_reported(text, why):
    with pytest.raises(ValueError, match=why):
        count_indexes(text, 10)


def test_lowest_common_index_of_two_lists_is_found():
    assert first_common_index("0,3-5", "1-4,9", 10) == 3
    assert first_common_index("0-2", "3-5", 10) is None
    assert first_common_index("x,7", "7", 10) == 7
