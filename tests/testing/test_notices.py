"""Whoever gets less from a test cluster than they asked for is told once, and no test fails for it."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.testing.user_project import run_pytest

TELLS_TWICE = """
from minik8s.testing import notices

def test_twice():
    notices.tell("no volumes")
    notices.tell("no volumes")
"""


@pytest.mark.long
def test_notice_of_several_workers_appears_once(tmp_path: Path) -> None:
    output = run_pytest(tmp_path, TELLS_TWICE, "-p", "xdist.plugin", "-n2", "--dist=each")
    assert "2 passed" in output
    assert output.count("no volumes") == 1


def test_notice_without_pytest_goes_to_standard_error_once() -> None:
    program = [sys.executable, "-Werror", "-c", f"{TELLS_TWICE}\ntest_twice()"]
    assert subprocess.run(program, capture_output=True, text=True, check=True).stderr == "minik8s: no volumes\n"
