"""`minik8s doctor` reports only what it has tried."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from minik8s.cli.doctor import command
from minik8s.cli.engine_smoke_test import run_engine_smoke_test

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


def test_proxy_without_an_exception_for_the_cluster_gets_a_warning(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("minik8s.cluster.doctor.find_missing_requirements", lambda machine: {})
    environment = {"HTTPS_PROXY": "http://127.0.0.1:1", "NO_PROXY": None, "no_proxy": None}
    assert "warning: HTTPS_PROXY is set" in CliRunner().invoke(command, env=environment).output
