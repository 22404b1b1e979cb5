"""Commands leave a cluster alone that runs on another machine with the same home directory."""

import errno
import fcntl
import json
import os
import time
from collections.abc import Iterator
from pathlib import Path
from typing import IO
from unittest.mock import Mock

import msgspec
import pytest
from click.testing import CliRunner, Result

from minik8s.cli.main import main
from minik8s.cluster.directory.cluster_lock import lock_cluster
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.directory.requested_settings import resolve_settings
from minik8s.cluster.processes import other_machines
from minik8s.cluster.processes.process_identity import find_process
from minik8s.cluster.processes.supervisor_pool import LOCK_FILE
from minik8s.cluster.processes.supervisor_state import STATE_FILE, SUCCESSOR_FILE, SupervisorState
from minik8s.cluster.teardown import stop_cluster
from tests.cluster.factories import running, wanted

_STATE = {"supervisor": {"pid": 1, "started": "another-boot/7"}, "tasks": [], "hostname": "login-2"}


@pytest.fixture
def lock(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[IO[str]]:
    """The lock of the supervisor that runs the cluster `a` on another machine."""
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
    monkeypatch.setattr(time, "sleep", lambda seconds: None)
    resolve_settings(tmp_path / "a", wanted(nodes=1))
    (tmp_path / "a/runtime-node-0").mkdir()
    (tmp_path / "a/runtime-node-0/lock").touch()
    (tmp_path / "a" / STATE_FILE).write_text(json.dumps(_STATE))
    with (tmp_path / "a" / LOCK_FILE).open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield file


def run(command: str, data_directory: Path) -> Result:
    return CliRunner().invoke(main, [*command.split(), "--name=a", f"--data-dir={data_directory}"])


def files_of(directory: Path) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


@pytest.mark.parametrize("command", ["down", "down --delete", "status", "env", "history pod/web", "image prune"])
def test_command_says_where_the_cluster_runs_and_changes_nothing(lock: IO[str], tmp_path: Path, command: str) -> None:
    before = files_of(tmp_path / "a")
    result = run(command, tmp_path)
    assert result.exit_code == 1
    (line,) = result.output.splitlines()
    assert "cluster a runs on another machine or in another container (login-2)" in line
    assert "not healthy" not in line
    assert files_of(tmp_path / "a") == before


def test_cluster_is_listed_as_running(lock: IO[str], tmp_path: Path) -> None:
    listing = CliRunner().invoke(main, ["clusters", "--json", f"--data-dir={tmp_path}"]).output
    assert [cluster["running"] for cluster in json.loads(listing)] == [True]


def test_snapshot_is_listed_as_running_and_is_not_started_again(lock: IO[str], tmp_path: Path) -> None:
    (tmp_path / ".snapshots").mkdir()
    (tmp_path / "a").rename(tmp_path / ".snapshots/s")
    assert "running" in CliRunner().invoke(main, ["snapshot", "list", f"--data-dir={tmp_path}"]).output
    assert "runs on another machine" in run("snapshot fork s", tmp_path).output


def test_cluster_on_another_machine_cannot_be_locked_or_stopped_even_without_its_state_file(
    lock: IO[str], tmp_path: Path
) -> None:
    (tmp_path / "a" / STATE_FILE).unlink()
    with pytest.raises(ClusterError, match="runs on another machine"), lock_cluster(tmp_path / "a"):
        pass
    with pytest.raises(ClusterError, match="runs on another machine"):
        stop_cluster(tmp_path / "a")


def test_cluster_of_this_machine_can_be_locked(lock: IO[str], tmp_path: Path) -> None:
    with running(tmp_path / "a"), lock_cluster(tmp_path / "a"):
        assert "another machine" not in run("env", tmp_path).output


def test_supervisor_of_this_machine_is_recognized_without_its_state(
    lock: IO[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "a" / STATE_FILE).unlink()
    monkeypatch.setattr(other_machines, "find_supervisors", lambda directory: [find_process(os.getpid())])
    assert other_machines.runs_elsewhere_error(tmp_path / "a") == ""


def test_state_of_another_boot_and_a_lock_that_ends_do_not_prevent_a_stop(
    lock: IO[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(time, "sleep", lambda seconds: lock.close())
    assert "cluster a stopped" in run("down", tmp_path).output


def test_shared_lock_of_another_command_is_not_taken_for_a_running_supervisor(lock: IO[str], tmp_path: Path) -> None:
    fcntl.flock(lock, fcntl.LOCK_SH)
    assert "it is not running" in run("status", tmp_path).output


def test_cluster_on_a_file_system_without_locks_is_not_said_to_run_on_another_machine(
    lock: IO[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fcntl, "flock", Mock(side_effect=OSError(errno.ENOLCK, "No locks available")))
    assert other_machines.runs_elsewhere_error(tmp_path / "a") == ""


def test_upgrade_whose_old_supervisor_has_ended_runs_on_this_machine(lock: IO[str], tmp_path: Path) -> None:
    successor = SupervisorState(supervisor=find_process(os.getpid()), tasks=[])
    (tmp_path / "a" / SUCCESSOR_FILE).parent.mkdir(exist_ok=True)
    (tmp_path / "a" / SUCCESSOR_FILE).write_bytes(msgspec.json.encode(successor))
    assert other_machines.runs_elsewhere_error(tmp_path / "a") == ""
