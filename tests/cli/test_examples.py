"""`minik8s examples` writes the files of the tutorials."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from minik8s.cli.examples import command
from tests.helpers import tutorials


def test_each_tutorial_gets_a_folder(tmp_path: Path) -> None:
    result = CliRunner().invoke(command, [str(tmp_path / "new")])
    assert result.exit_code == 0
    assert {each.name for each in (tmp_path / "new").iterdir()} == {page.stem for page in tutorials.FOLDER.iterdir()}


def test_a_changed_file_is_kept_and_a_deleted_one_is_written_again(tmp_path: Path) -> None:
    CliRunner().invoke(command, [str(tmp_path)])
    changed, deleted = tmp_path / "first-cluster/web.yaml", tmp_path / "fix-an-operator/crd.yaml"
    changed.write_text("mine")
    deleted.unlink()
    output = CliRunner().invoke(command, [str(tmp_path)]).output
    assert changed.read_text() == "mine"
    assert deleted.exists()
    assert output.count("kept your version") == 1
    assert f"kept your version of {changed}" in output


@pytest.mark.parametrize("folder", ["plain", "with space"])
def test_programs_start_with_the_python_of_the_installation(
    folder: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    python = tmp_path / folder / "python"
    python.parent.mkdir()
    python.write_text("#!/bin/sh\necho started\n")
    python.chmod(0o755)
    monkeypatch.setattr(sys, "executable", os.fspath(python))
    CliRunner().invoke(command, [str(tmp_path)])
    assert subprocess.check_output([tmp_path / "kill-a-leader/writer.py"], text=True) == "started\n"


def test_a_directory_that_cannot_be_created_gets_a_message(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    result = CliRunner().invoke(command, [str(tmp_path / "file/below")])
    assert result.exit_code == 1
    assert "cannot write" in result.output


@pytest.mark.parametrize("written", ["", "configmap/write-001\n"])
def test_check_that_nothing_is_lost_needs_a_write(written: str, tmp_path: Path) -> None:
    (tmp_path / "acknowledged.txt").write_text(written)
    lines = (tutorials.FOLDER / "kill-a-leader.md").read_text().splitlines()
    (check,) = {line for line in lines if 'echo "nothing is lost"' in line}
    output, _ = tutorials.run(f"kubectl() {{ cat acknowledged.txt; }}; {check}", tmp_path, tmp_path)
    assert ("nothing is lost" in output) == bool(written)


def test_all_files_are_written_if_nobody_reads_the_output(tmp_path: Path) -> None:
    reader, writer = os.pipe()
    os.close(reader)
    with os.fdopen(writer, "w") as closed_pipe:
        subprocess.run([Path(sys.executable).with_name("minik8s"), "examples", tmp_path], stdout=closed_pipe)
    assert len(list(tmp_path.iterdir())) == len(list(tutorials.FOLDER.iterdir()))
