"""Commands that a test starts do not select the user's own cluster by default."""

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.harness import MINIK8S
from tests.testing.user_project import run_pytest

pytestmark = pytest.mark.long
SMALL_UP = ["up", "--engine=fake", "--stores=1", "--apiservers=1", "--nodes=1", "--wait=200"]
HELPER = f"""
import subprocess

def command(line):
    return subprocess.run([{str(MINIK8S)!r}, *line.split()], capture_output=True, text=True)
"""
REFUSED = """
def test_it(minik8s_store):
    restore = f"restore {__file__} --store-only"
    for line in ("down --delete", "up", "env", "fault kill leader", "image list", "backup file", restore):
        done = command(line)
        assert done.returncode == 1 and "default is your own cluster" in done.stderr, line
    assert command("env --name default").returncode == 0
"""
ALLOWED = """
def test_without_fixture():
    assert command("env").returncode == 0
"""
USED = """
def test_it(minik8s):
    assert command("env").returncode == 0
"""


@pytest.fixture(scope="module")
def data_home(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """Runs the user's cluster `default`, and returns $XDG_DATA_HOME."""
    home = tmp_path_factory.mktemp("user")
    environment = os.environ | {"XDG_DATA_HOME": str(home), "KUBECONFIG": str(home / "kubeconfig")}
    try:
        subprocess.run([MINIK8S, *SMALL_UP], env=environment, check=True)
        yield str(home)
    finally:
        subprocess.run([MINIK8S, "down", "--delete"], env=environment)


def test_commands_in_an_isolated_run_need_the_name_of_the_users_cluster(data_home: str, tmp_path: Path) -> None:
    assert "1 passed" in run_pytest(tmp_path, HELPER + REFUSED, XDG_DATA_HOME=data_home)


def test_without_isolation_only_tests_with_a_fixture_need_the_name(data_home: str, tmp_path: Path) -> None:
    output = run_pytest(tmp_path, HELPER + REFUSED + ALLOWED, "--minik8s-no-isolate", XDG_DATA_HOME=data_home)
    assert "2 passed" in output


def test_cluster_that_the_tests_use_needs_no_name(data_home: str, tmp_path: Path) -> None:
    assert "1 passed" in run_pytest(tmp_path, HELPER + USED, "--minik8s-use=default", XDG_DATA_HOME=data_home)
