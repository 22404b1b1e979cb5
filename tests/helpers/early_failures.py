"""Names each failed test at once, as a run that is ended for its time prints no summary."""

import time

import pytest


class _Announcer:
    def __init__(self, terminal: pytest.TerminalReporter) -> None:
        self._terminal = terminal

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:
            errors = [line.removeprefix("E ").strip() for line in report.longreprtext.splitlines() if line[:2] == "E "]
            reason = errors[0] if errors else report.longreprtext.strip().rpartition("\n")[2]
            self._terminal.write_line(f"\n{time.strftime('%T')} {report.nodeid} has failed: {reason[:300]}")


def pytest_sessionstart(session: pytest.Session) -> None:
    plugins = session.config.pluginmanager
    if plugins.has_plugin("dsession"):  # The process that distributes the tests.
        plugins.register(_Announcer(plugins.get_plugin("terminalreporter")))
