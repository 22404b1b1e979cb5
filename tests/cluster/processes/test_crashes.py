"""Crashes of components are found in the logs that the supervisor and the components really write."""

import io
import logging
from pathlib import Path

import pytest

from minik8s.cluster.processes.crashes import find_crashes, find_crashes_in_log
from minik8s.kit.process.log import _Formatter, get_logger
from minik8s.testing.cluster import ComponentCrash, warn_of_crashes


@pytest.fixture
def log() -> io.StringIO:
    """What components log during the test, in the format that they log in."""
    output = io.StringIO()
    handler = logging.StreamHandler(output)
    handler.setFormatter(_Formatter())
    logger = logging.getLogger("minik8s.crashing")
    logger.addHandler(handler)
    yield output
    logger.removeHandler(handler)


@pytest.mark.parametrize(
    ("reason", "expected"),
    [("exit code 2", ["dns ended: exit code 2"]), ("signal SIGSEGV", ["dns ended: signal SIGSEGV"])]
    + [(request, []) for request in ("signal SIGKILL", "signal SIGTERM", "exit code 0", "exit code 1")],
)
def test_error_exit_or_sigsegv_counts_as_a_crash_but_sigkill_and_sigterm_do_not(
    log: io.StringIO, reason: str, expected: list[str]
) -> None:
    get_logger("minik8s.crashing").warning("component ended", component="dns", why=reason, restart_in_s=0.1)
    assert list(find_crashes_in_log(log.getvalue())) == expected


def test_logged_traceback_is_reported_as_a_crash_with_its_exception_line(log: io.StringIO) -> None:
    try:
        try:
            {}["a"]
        except KeyError as error:
            raise ExceptionGroup("several", [error]) from error
    except ExceptionGroup:
        get_logger("minik8s.crashing").error("reconciliation failed", exc_info=True)
    get_logger("minik8s.crashing").info("goes on")
    found = list(find_crashes_in_log(log.getvalue()))
    assert found[0] == "traceback: KeyError: 'a'"
    assert "ExceptionGroup: several (1 sub-exception)" in found[1]


def test_traceback_in_a_component_log_raises_a_component_crash_warning(tmp_path: Path) -> None:
    (tmp_path / "logs").mkdir()
    (tmp_path / "logs/dns.log").write_text("Traceback (most recent call last):\n  File x\nKeyError: 1\n")
    (tmp_path / "logs/controllers.log").symlink_to("dns.log")
    assert find_crashes(tmp_path) == ["dns.log: traceback: KeyError: 1"]
    with pytest.warns(ComponentCrash, match="KeyError: 1"):
        warn_of_crashes(tmp_path)
