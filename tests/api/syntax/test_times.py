"""Times are read with the grammar of Go."""

import itertools
import re

import pytest

from minik8s.api.syntax.times import LAYOUT, common_times_pattern, parse_time


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("2024-01-02 03:04:05Z", 'cannot parse " 03:04:05Z" as "T"'),
        ("2024-01-02T03:04:05+0000", 'cannot parse "+0000" as "Z07:00"'),
        ("2024-01-02T03:04:05+00:00Z", 'extra text: "Z"'),
        ("2023-02-29T03:04:05Z", "day out of range"),
        ("9999-12-31T23:59:59-05:00", "year out of range"),
    ],
)
def test_error_names_the_wrong_part(text, message):
    with pytest.raises(ValueError, match=re.escape(message)):
        parse_time(text, LAYOUT)


def test_quick_check_matches_exactly_the_days_of_a_common_year():
    texts = [f"2023-{month:02}-{day:02}T00:00:00Z" for month, day in itertools.product(range(14), range(33))]
    assert len({parse_time(text, LAYOUT) for text in texts if re.search(common_times_pattern(LAYOUT), text)}) == 365
