"""`minik8s logs` on the files of a stopped cluster."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from minik8s.cli.main import main
from minik8s.cluster.directory.requested_settings import resolve_settings
from tests.cluster.factories import wanted


@pytest.fixture
def logs(tmp_path: Path) -> Path:
    resolve_settings(tmp_path / "a", wanted(engine="fake"))
    folder = tmp_path / "a/logs"
    folder.mkdir(exist_ok=True)
    (folder / "supervisor.log").write_bytes(b"started\n")
    (folder / "store-0.log.1").write_bytes(b"one\ntwo\n")
    (folder / "store-0.log").write_bytes(b"\xff\n")
    return folder


@pytest.mark.usefixtures("logs")
@pytest.mark.parametrize(
    ("arguments", "output"),
    [
        ("", b"started\n"),
        ("store-0", b"one\ntwo\n\xff\n"),
        ("store-0 --tail 4", b"one\ntwo\n\xff\n"),
        ("store-0 --tail 2", b"two\n\xff\n"),
        ("store-0 --tail 0", b""),
    ],
)
def test_log_is_printed_with_its_older_part(tmp_path: Path, arguments: str, output: bytes) -> None:
    shown = CliRunner().invoke(main, ["logs", *arguments.split(), f"--data-dir={tmp_path}"])
    assert (shown.exit_code, shown.stdout_bytes) == (0, output)


@pytest.mark.usefixtures("logs")
def test_unknown_name_gets_the_components_and_the_command_for_pods(tmp_path: Path) -> None:
    shown = CliRunner().invoke(main, ["logs", "web", f"--data-dir={tmp_path}"])
    assert shown.exit_code == 1
    assert "store-0, supervisor" in shown.output and "minik8s kubectl logs web" in shown.output


@pytest.mark.long
def test_log_is_followed_until_the_cluster_is_deleted(logs: Path, tmp_path: Path) -> None:
    line = [Path(sys.executable).with_name("minik8s"), "logs", "-f", f"--data-dir={tmp_path}"]
    with subprocess.Popen(line, stdout=subprocess.PIPE) as follower:
        try:
            assert follower.stdout.readline() == b"started\n"
            with (logs / "supervisor.log").open("ab") as log:
                log.write(b"stopping\n")
            assert follower.stdout.readline() == b"stopping\n"
            shutil.rmtree(logs)
            assert follower.wait() == 0
        finally:
            follower.kill()
