"""Gives the marker `release` to the tests that tests/release_checks.txt lists."""

from pathlib import Path

import pytest

_LINES = (Path(__file__).parent.parent / "release_checks.txt").read_text().splitlines()
LISTED = tuple(line for line in _LINES if line and not line.startswith("#"))


def pytest_itemcollected(item: pytest.Item) -> None:
    if item.nodeid.startswith(LISTED):
        item.add_marker(pytest.mark.release)
