"""The errors of `minik8s up --install`, and how long its programs run."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import click
import pytest

from minik8s.cli import operator_process
from minik8s.tools.install import apply_objects
from minik8s.tools.install.errors import InstallError
from minik8s.tools.install.installation_plan import InstallationPlan


def test_secret_values_are_redacted_in_install_errors(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    def install(*_: object) -> None:
        raise InstallError("cannot log in with correct-horse")

    monkeypatch.setattr(operator_process, "existing", lambda directory: SimpleNamespace(record=None))
    monkeypatch.setattr(apply_objects, "install", install)
    secret = {"kind": "Secret", "metadata": {"name": "db"}, "stringData": {"password": "correct-horse"}}
    with pytest.raises(click.ClickException, match=r"cannot log in with \[hidden"):
        operator_process.install_operator(tmp_path, InstallationPlan([secret]), print)


def test_operator_outlasts_an_upgrade_and_ends_with_the_new_supervisor(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    polls: list[float] = []
    old: Any = SimpleNamespace(pid=1, is_alive=lambda: len(polls) < 3)
    new = SimpleNamespace(pid=2, is_alive=lambda: len(polls) < 6)
    monkeypatch.setattr(operator_process, "sleep", polls.append)
    monkeypatch.setattr(
        operator_process, "read_state", lambda _: SimpleNamespace(successor=new if len(polls) in (1, 2) else None)
    )
    operator_process._wait_until_cluster_ends(tmp_path, old)
    assert len(polls) == 6
