"""A fault is listed for as long as its program holds it, and that program learns of a stop of the cluster."""

import os
from pathlib import Path

import msgspec
import pytest

from minik8s.cluster.processes.component_locks import hold_shared_lock, lasting_faults_directory, no_restart_lock_path
from minik8s.cluster.processes.lasting_faults import end_lasting_faults, hold_fault, read_lasting_faults
from minik8s.cluster.processes.process_identity import Process, find_process
from minik8s.cluster.processes.supervisor_state import STATE_FILE, SUCCESSOR_FILE, SupervisorState

ENDED = Process(os.getpid(), "at another time")


def write_state(file: Path, supervisor: Process | None) -> None:
    file.write_bytes(msgspec.json.encode(SupervisorState(supervisor=supervisor, tasks=[])))


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    """This process stands for the supervisor."""
    (tmp_path / "run").mkdir()
    write_state(tmp_path / STATE_FILE, find_process(os.getpid()))
    return tmp_path


def descriptions(directory: Path) -> list[str]:
    return [fault.description for fault in read_lasting_faults(directory)]


def test_faults_are_listed_while_they_last_but_not_after_their_program_was_killed(directory: Path) -> None:
    folder = lasting_faults_directory(directory)
    with hold_fault(directory, "killed"):
        left = next(folder.iterdir()).read_bytes()
    (folder / "left.json").write_bytes(left)
    assert descriptions(directory) == []
    with hold_fault(directory, "first"), hold_fault(directory, "second", ["dns"]):
        assert descriptions(directory) == ["first", "second"]
    assert not any(folder.iterdir())


def test_stop_ends_the_faults_although_the_cluster_runs_again(directory: Path) -> None:
    held, unused = (no_restart_lock_path(directory, name) for name in ("dns", "proxy"))
    unused.touch()
    with hold_shared_lock(held), hold_fault(directory, "killed dns") as has_cluster_stopped:
        assert not has_cluster_stopped()
        end_lasting_faults(directory)
        assert has_cluster_stopped() and descriptions(directory) == []
        assert (held.exists(), unused.exists()) == (False, True)


def test_fault_that_cannot_be_listed_lasts_through_an_upgrade_until_the_supervisor_ends(directory: Path) -> None:
    lasting_faults_directory(directory).touch()
    with hold_fault(directory, "paused dns") as has_cluster_stopped:
        write_state(directory / STATE_FILE, ENDED)
        write_state(directory / SUCCESSOR_FILE, find_process(os.getpid()))
        assert not has_cluster_stopped()
        (directory / SUCCESSOR_FILE).unlink()
        assert has_cluster_stopped()
        (directory / STATE_FILE).unlink()
        assert has_cluster_stopped()
