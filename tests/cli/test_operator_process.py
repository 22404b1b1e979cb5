"""The errors of `minik8s up --install`."""

from pathlib import Path
from types import SimpleNamespace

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
