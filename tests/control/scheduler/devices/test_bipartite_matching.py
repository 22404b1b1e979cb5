"""Whether each chooser can have an option for itself."""

import pytest

from minik8s.control.scheduler.devices.bipartite_matching import has_complete_matching


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ([], True),
        ([""], False),
        (["ab", "a"], True),
        (["ab", "ab", "ab"], False),
        (["abc", "a", "ab"], True),
        (["ab", "bc", "cd", "a"], True),
        (["abcd", "a", "ab", "ab"], False),
        (["ab", "ab", "abc", "cd"], True),
    ],
)
def test_bipartite_matching_decides_whether_each_request_can_get_a_distinct_option(options, expected):
    assert has_complete_matching(options) == expected
