"""A fault is announced to people, and to programs that can tell the line from a result."""

import os
import subprocess
import sys

import pytest

pytestmark = pytest.mark.long

_PROGRAM = [
    sys.executable,
    "-c",
    "from minik8s.cli.fault_announcement import announce; announce('begun'); print('end')",
]


def test_separate_standard_error_gets_the_announcement() -> None:
    done = subprocess.run(_PROGRAM, capture_output=True, text=True)
    assert (done.stderr, done.stdout) == ("begun\n", "end\n")


def test_pipe_for_both_streams_gets_only_results() -> None:
    assert subprocess.check_output(_PROGRAM, stderr=subprocess.STDOUT, text=True) == "end\n"


def test_terminal_gets_the_announcement() -> None:
    reader, writer = os.openpty()
    with os.fdopen(reader) as screen, os.fdopen(writer, "w") as terminal:
        subprocess.run(_PROGRAM, stdout=terminal, stderr=terminal, check=True)
        assert screen.readline() == "begun\n"
