"""Sums up the skipped tests. In CI, a skipped test fails, unless it needs what `scripts/setup` cannot provide."""

import os
import re
from collections.abc import Generator
from pathlib import Path

import pytest

_NEEDS_PRIVILEGES = re.compile(r"\b(root|mount|namespaces?)\b")
_EXPECTED = re.compile(
    "|".join(
        (
            # The kernel.
            "a kernel that speaks SCTP",
            "a kernel with WireGuard",
            # Tests for other users than root, and for other versions of Python.
            "root has all ids",
            "root has cgroups",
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


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--skipped-files", type=Path, metavar="FILE", help="list the files with skipped tests in FILE")


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    return _fail_unexpected_skip((yield))


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_make_collect_report() -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    return _fail_unexpected_skip((yield))


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    skipped = terminalreporter.stats.get("skipped", [])
    if listing := config.getoption("--skipped-files"):
        files = {report.nodeid.partition("::")[0] for report in skipped}
        listing.write_text("".join(f"{file}\n" for file in sorted(files)))
    reasons = [report.longrepr[2] for report in skipped if not _EXPECTED.search(report.longrepr[2])]
    if reasons:
        privileged = sum(1 for reason in reasons if _NEEDS_PRIVILEGES.search(reason))
        terminalreporter.write_line(
            f"Skipped: {privileged} tests that need root or namespaces, and {len(reasons) - privileged} others. "
            "scripts/setup installs missing programs, and PYTEST_ADDOPTS=-rs shows each reason."
        )


def _fail_unexpected_skip[Report: (pytest.TestReport, pytest.CollectReport)](report: Report) -> Report:
    if os.environ.get("CI") == "true" and report.skipped and isinstance(report.longrepr, tuple):
        reason = report.longrepr[2]
        if not _EXPECTED.search(reason):
            report.outcome = "failed"
            report.longrepr = f"{reason}\nCI must run this test: let scripts/setup install what it needs"
    return report
