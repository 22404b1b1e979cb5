"""In CI, a skipped test fails, unless it needs something that `scripts/setup` cannot provide."""

import os
import re
from collections.abc import Generator
from typing import TypeVar

import pytest

Report = TypeVar("Report", pytest.TestReport, pytest.CollectReport)

_EXPECTED = re.compile(
    "|".join(
        (
            # The kernel.
            "a kernel that speaks SCTP",
            "a kernel with WireGuard",
            # Tests for other users than root, and for other versions of Python.
            "root has all ids",
            "root may listen anywhere",
            "root may delete everything",
            "this user may have all ports",
            "names are kept for good",
            # Versions of kubectl other than the installed one.
            r"needs kubectl 1\.\d+",
            # Tests that run only on request.
            "run it with --timed",
            "needs MINIK8S_THOROUGH",
        )
    )
)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    return _fail_unexpected_skip((yield))


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_make_collect_report() -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    return _fail_unexpected_skip((yield))


def _fail_unexpected_skip(report: Report) -> Report:
    if os.environ.get("CI") == "true" and report.skipped and isinstance(report.longrepr, tuple):
        reason = report.longrepr[2]
        if not _EXPECTED.search(reason):
            report.outcome = "failed"
            report.longrepr = f"{reason}\nCI must run this test: let scripts/setup install what it needs"
    return report
