"""`minik8s doctor` reports only what it has tried."""

import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest
from click.testing import CliRunner

from minik8s.cli.doctor import command
from minik8s.cli.engine_smoke_test import EngineTrial, run_engine_smoke_test
from minik8s.cluster.processes.supervisor_state import read_state
from minik8s.cluster.teardown import stop_cluster
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.long


def test_engine_check_passes_for_the_process_engine_and_leaves_no_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    assert run_engine_smoke_test("process") == ""
    assert list(tmp_path.iterdir()) == []


def test_engine_check_reports_an_import_error_of_a_broken_python_installation(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "msgspec.py").write_text("raise ImportError('msgspec is damaged')")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    assert run_engine_smoke_test("fake") == "minik8s up: ImportError: msgspec is damaged"


HANGING_CHECK = """
import signal
from minik8s.cli import engine_smoke_test

def run(command, *arguments, run=engine_smoke_test._run_minik8s_command, **options):
    run(command, *arguments, **options)
    print("started", flush=True)
    signal.pause()

engine_smoke_test._run_minik8s_command = run
engine_smoke_test.run_engine_smoke_test("fake")
"""


@pytest.mark.parametrize(("number", "has_started"), [(signal.SIGTERM, True), (signal.SIGKILL, False)])
def test_temporary_cluster_and_its_files_end_with_the_command(number: signal.Signals, *, has_started: bool) -> None:
    line = [sys.executable, "-c", HANGING_CHECK]
    with (
        tempfile.TemporaryDirectory() as scratch,  # The paths of sockets would be too long below tmp_path.
        subprocess.Popen(line, env=os.environ | {"TMPDIR": scratch}, stdout=subprocess.PIPE) as doctor,
    ):
        directory = wait_until(lambda: next(Path(scratch).glob("*/doctor"), None), "the cluster's directory")
        try:
            supervisor = wait_until(lambda: read_state(directory), "the supervisor").supervisor
            if has_started:
                assert doctor.stdout.readline() == b"started\n"
            doctor.send_signal(number)
            wait_until(lambda: not supervisor.is_alive(), "the end of the cluster")
            wait_until(lambda: not directory.parent.exists(), "the deletion of its files")
        finally:
            doctor.kill()
            stop_cluster(directory)


def test_proxy_without_an_exception_for_the_cluster_gets_a_warning(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("minik8s.cluster.doctor.find_missing_requirements", lambda machine: {})
    environment = {"HTTPS_PROXY": "http://127.0.0.1:1", "NO_PROXY": None, "no_proxy": None}
    assert "warning: HTTPS_PROXY is set" in CliRunner().invoke(command, env=environment).output


def test_engine_whose_volumes_were_not_mounted_works_only_in_part(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("minik8s.cluster.doctor.find_missing_requirements", lambda machine: {"process": []})
    trial = EngineTrial(mount_warning="mount is refused")
    monkeypatch.setattr("minik8s.cli.engine_smoke_test.try_engine", lambda engine, as_root: trial)
    output = CliRunner().invoke(command).output
    assert "works in part" in output
    assert "its pod's volumes were not at their mountPath" in output
