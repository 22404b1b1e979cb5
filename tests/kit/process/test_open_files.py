"""The limit of open files is raised, and never lowered."""

import subprocess
import sys

import pytest

_PROGRAM = """
import resource
from minik8s.kit.process.open_files import raise_open_files_limit
resource.setrlimit(resource.RLIMIT_NOFILE, (100, 300))
raise_open_files_limit({})
print(*resource.getrlimit(resource.RLIMIT_NOFILE))
"""


@pytest.mark.parametrize(("wanted", "limit"), [(None, 300), (50, 100), (200, 200), (400, 300)])
def test_limit_rises_to_what_is_wanted_and_allowed(wanted: int | None, limit: int) -> None:
    assert subprocess.check_output([sys.executable, "-c", _PROGRAM.format(wanted)], text=True) == f"{limit} 300\n"
