"""Shares of pods: a number, or a part of a hundred."""

import pytest

from minik8s.control.apiserver.rules.int_or_percent import is_zero, validate_int_or_percent


@pytest.mark.parametrize(
    ("share", "is_good"),
    [
        (0, True),
        (-1, False),
        ("0%", True),
        ("100%", True),
        ("101%", False),
        ("0101%", False),
        ("5", False),
        ("٣%", False),
    ],
)
def test_int_or_percent_is_validated(share, is_good):
    assert (validate_int_or_percent(share, "p", limit=100) == []) is is_good


@pytest.mark.parametrize(("share", "expected"), [(0, True), (1, False), ("0%", True), ("00%", True), ("10%", False)])
def test_zero_int_or_percent_is_recognized(share, expected):
    assert is_zero(share) is expected
