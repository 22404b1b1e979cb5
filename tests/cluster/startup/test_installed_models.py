"""With another version of lightkube-models, a user gets one line and no traceback."""

import os
import shutil
import subprocess
import sys
from contextlib import nullcontext
from pathlib import Path

import lightkube
import pytest

from minik8s.cluster.startup.installed_models import check_installed_models
from minik8s.cluster.startup.wait_until_ready import StartupError


def install_metadata(folder: Path, version: str) -> None:
    metadata = folder / f"lightkube_models-{version}.dist-info/METADATA"
    metadata.parent.mkdir()
    metadata.write_text(f"Metadata-Version: 2.1\nName: lightkube-models\nVersion: {version}\n")


def test_installed_models_are_accepted_silently(capsys: pytest.CaptureFixture[str]) -> None:
    check_installed_models()
    assert capsys.readouterr() == ("", "")


@pytest.mark.long
def test_newer_models_get_a_warning(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys) -> None:
    install_metadata(tmp_path, "1.99.0.8")
    monkeypatch.syspath_prepend(tmp_path)
    check_installed_models()
    (line,) = capsys.readouterr().err.splitlines()
    assert line.startswith("warning: with lightkube-models 1.99.0.8, the API has other fields")


@pytest.mark.long
@pytest.mark.parametrize("command", ["up --engine=fake", "apiserver --help"])
def test_command_names_models_that_lack_a_kind_in_one_line(tmp_path: Path, command: str) -> None:
    install_metadata(tmp_path, "1.35.0.8")
    shutil.copytree(Path(lightkube.__file__).parent, tmp_path / "lightkube")
    with (tmp_path / "lightkube/models/admissionregistration_v1.py").open("a") as module:
        module.write("\ndel MutatingAdmissionPolicy\n")
    places = {"PYTHONPATH": str(tmp_path), "XDG_DATA_HOME": str(tmp_path), "KUBECONFIG": str(tmp_path / "kubeconfig")}
    line = [Path(sys.executable).with_name("minik8s"), *command.split()]
    done = subprocess.run(line, env=os.environ | places, capture_output=True, text=True)
    assert done.returncode == 1
    (error,) = done.stderr.splitlines()
    assert error.startswith("Error: minik8s cannot run with lightkube-models 1.35.0.8: run `pip install")


@pytest.mark.parametrize("exit_code", [0, 1])
def test_other_models_stop_a_start_only_if_the_api_server_cannot_import_them(monkeypatch, capsys, exit_code) -> None:
    monkeypatch.setattr("importlib.metadata.version", lambda name: "1.99.0")
    monkeypatch.setattr(subprocess, "run", lambda line, **options: subprocess.CompletedProcess(line, exit_code))
    with pytest.raises(StartupError, match="cannot run with") if exit_code else nullcontext():
        check_installed_models()
    assert ("other fields" in capsys.readouterr().err) == (not exit_code)
