"""Sets of completion indexes as text."""

import pytest

from minik8s.control.controllers.workloads import completion_indexes


@pytest.mark.parametrize(
    ("text", "limit", "expected"),
    [
        ("0,2-4", 10, {0, 2, 3, 4}),
        ("0-99999999999999", 3, {0, 1, 2}),
        ("7", 3, set()),
        ("x,1-,-2,1", 9, {1}),
        ("", 9, set()),
    ],
)
def test_completed_indexes_are_parsed_ignoring_invalid_and_out_of_range_entries(text, limit, expected):
    assert completion_indexes.parse(text, limit) == expected


@pytest.mark.parametrize(("numbers", "text"), [([], ""), ([3, 1], "1,3"), ([7, 6, 0, 2, 3, 4], "0,2-4,6,7")])
def test_consecutive_indexes_are_written_as_a_range(numbers, text):
    assert completion_indexes.render(numbers) == text
