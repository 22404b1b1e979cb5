"""The flag comes before MINIK8S_ENGINE, and an existing cluster keeps its engine."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from minik8s.cli.up import command
from minik8s.cli.up_engine import requested_engine
from minik8s.cluster.directory.requested_settings import RequestedSettings, resolve_settings


@pytest.mark.parametrize(
    ("flag", "variable", "if_new", "if_existing"),
    [
        (None, "", None, None),
        (None, "auto", "auto", None),
        (None, "oci", "oci", None),
        ("auto", "oci", "auto", None),
        ("process", "nonsense", "process", "process"),
    ],
)
def test_variable_and_auto_concern_only_new_clusters(
    flag: str | None,
    variable: str,
    if_new: str | None,
    if_existing: str | None,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("MINIK8S_ENGINE", variable)
    existing = resolve_settings(tmp_path / "a", RequestedSettings(name="a"))
    assert existing.engine == "process", "fixtures do not read the variable"
    assert requested_engine(flag, None) == if_new
    assert requested_engine(flag, existing) == if_existing


def test_unknown_engine_in_the_variable_is_refused_by_name(tmp_path: Path) -> None:
    flags = [f"--data-dir={tmp_path}", f"--kubeconfig={tmp_path}/kubeconfig"]
    result = CliRunner().invoke(command, flags, env={"MINIK8S_ENGINE": "docker"})
    assert "MINIK8S_ENGINE is 'docker', which is not one of process, oci, fake, auto" in result.output
    assert list(tmp_path.iterdir()) == []
