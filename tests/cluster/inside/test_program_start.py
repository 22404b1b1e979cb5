"""The program gets the environment of its user, not that of Python."""

import subprocess
import sys

import pytest

_START = """
from minik8s.cluster.inside import program_start
program_start.execute(["/usr/bin/env"], program_start.user_environment())
"""


@pytest.mark.parametrize("environment", [{}, {"LANG": "C"}, {"LC_CTYPE": "POSIX"}, {"LC_CTYPE": "C.UTF-8"}], ids=str)
def test_program_keeps_a_locale_without_utf8(environment: dict[str, str]) -> None:
    output = subprocess.check_output([sys.executable, "-c", _START], env=environment, text=True)
    assert dict(line.split("=") for line in output.splitlines()) == environment
