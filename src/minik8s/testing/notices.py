"""Tells the author of tests, once, that a cluster gives less than they asked for.

A notice goes to pytest's summary, or else to standard error. It is no Python warning, which would fail the tests of
projects that make warnings errors. Every run of pytest imports this file, so it imports nothing of minik8s.
"""

import sys
from collections.abc import Iterator
from contextlib import contextmanager

_printed: set[str] = set()
_collections: list[dict[str, str]] = []  # One run of pytest can start another in the same process.


def tell(text: str, *, subject: str = "") -> None:
    """Report a notice, unless there has been one with the same text or about the same subject."""
    subject = subject or text
    if _collections:
        _collections[-1].setdefault(subject, text)
    elif subject not in _printed:
        _printed.add(subject)
        print(f"minik8s: {text}", file=sys.stderr)  # noqa: T201 (a test has no log of ours)


def is_pytest_running() -> bool:
    """Whether pytest runs in this process, with the plugin."""
    return bool(_collections)


@contextmanager
def collect() -> Iterator[dict[str, str]]:
    """Gather the notices of the block by their subjects, instead of printing them."""
    _collections.append({})
    try:
        yield _collections[-1]
    finally:
        _collections.pop()
