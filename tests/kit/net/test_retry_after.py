"""Waits that servers ask for."""

import pytest

from minik8s.kit.net.retry_after import parse_retry_after_s

DATE = "Wed, 21 Oct 2026 07:28:00 GMT"


@pytest.mark.parametrize(
    ("asked", "expected"),
    [
        ("120", 120.0),
        ("Wed, 21 Oct 2026 07:28:30 GMT", 30.0),
        ("Wed, 21 Oct 2026 07:27:00 GMT", 0.0),
        ("", None),
        ("-1", None),
        ("soon", None),
        ("Wed, 21 Oct 99999999999999999999 07:28:30 GMT", None),
    ],
)
def test_retry_after_is_parsed_as_seconds_or_an_http_date(asked: str, expected: float | None) -> None:
    assert parse_retry_after_s(asked, DATE) == expected


def test_retry_after_date_is_ignored_without_a_date_header() -> None:
    assert parse_retry_after_s(DATE, None) is None
    assert parse_retry_after_s(None, DATE) is None
