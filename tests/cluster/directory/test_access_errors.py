"""Commands say so if a cluster's directory belongs to another user, as after sudo, or cannot be created."""

import os
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.directory.requested_settings import resolve_settings
from tests.cluster.factories import wanted
from tests.e2e.harness import NOBODY

# It imports as root, because other users may be unable to read the installation.
_AS_NOBODY = f"""
import os, sys
from click.testing import CliRunner
from minik8s.cli import clusters, down, status
from minik8s.cluster.directory.record_files import ClusterError, default_data_directory
from minik8s.cluster.directory.requested_settings import RequestedSettings, resolve_settings
os.setgid({NOBODY})
os.setuid({NOBODY})
for name, *flags in map(str.split, sys.argv[1:]):
    if name != "up":
        print(CliRunner().invoke(globals()[name].command, flags).output.replace("\\n", " "))
        continue
    try:
        print(resolve_settings(default_data_directory() / flags[0], RequestedSettings(name=flags[0])).name)
    except (ClusterError, OSError) as error:
        print(error)
"""


@pytest.fixture
def home() -> Iterator[Path]:
    """A folder of the user nobody."""
    if os.geteuid():
        pytest.skip("needs root")
    with tempfile.TemporaryDirectory(prefix="m8s-", dir="/tmp") as name:
        os.chown(name, NOBODY, NOBODY)
        yield Path(name)


def as_nobody(data_home: Path, *commands: str) -> list[str]:
    """The output of each command. `up NAME` only writes the record of a cluster."""
    environment = os.environ | {"XDG_DATA_HOME": str(data_home), "KUBECONFIG": str(data_home / "config")}
    line = [sys.executable, "-c", _AS_NOBODY, *commands]
    return subprocess.check_output(line, env=environment, text=True).splitlines()


@pytest.mark.long
@pytest.mark.parametrize("closed", ["minik8s", "minik8s/default"])
def test_cluster_of_root_is_not_said_to_be_absent(home: Path, closed: str) -> None:
    resolve_settings(home / "minik8s/default", wanted("default"))
    if closed != "minik8s":
        os.chown(home / "minik8s", NOBODY, NOBODY)
    commands = ["status", "status --name=default", "down", "down --delete", "clusters", "up default"]
    for _, output in zip(commands, as_nobody(home, *commands), strict=True):
        assert f"you may not read {home / closed}, which belongs to root" in output
        assert "no clusters" not in output


@pytest.mark.long
def test_owner_creates_a_cluster_beside_one_of_root(home: Path) -> None:
    (home / "minik8s").mkdir()
    os.chown(home / "minik8s", NOBODY, NOBODY)
    resolve_settings(home / "minik8s/a", wanted("a"))
    assert as_nobody(home, "up b") == ["b"]


@pytest.mark.long
def test_home_that_cannot_be_created_is_named(home: Path) -> None:
    (home / "homes").mkdir()
    (home / "homes").chmod(0o755)
    assert f"you may not write to {home}/homes, which belongs to root" in as_nobody(home / "homes/me", "up a")[0]


def test_file_in_place_of_the_data_directory_is_named(tmp_path: Path) -> None:
    (tmp_path / "data").touch()
    with pytest.raises(ClusterError, match="/data is not a directory"):
        resolve_settings(tmp_path / "data/a", wanted())


@pytest.mark.long
def test_up_as_root_in_the_directory_of_a_user_is_refused_or_the_user_gets_a_working_fix_command(home: Path) -> None:
    def start_as_owner() -> str:
        line = [sys.executable, "-c", _AS_NOBODY, "up a"]
        return subprocess.check_output(line, env=os.environ | {"XDG_DATA_HOME": str(home)}, text=True).strip()

    directory = home / "minik8s/a"
    assert start_as_owner() == "a"
    with pytest.raises(ClusterError, match="belongs to nobody"):
        resolve_settings(directory, wanted())
    (directory / "runtime-node-0/containers/1").mkdir(parents=True, mode=0o700)
    resolve_settings(directory, wanted())  # Whoever has always used sudo can continue.
    subprocess.run(shlex.split(start_as_owner().partition("run sudo ")[2]), check=True)
    assert start_as_owner() == "a"
