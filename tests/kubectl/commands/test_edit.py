"""What becomes of the edited file."""

import stat
import tempfile
from pathlib import Path

import pytest

from tests.kubectl.server import PLACE, Server, run

CHANGE = "sed -i -e 's/app: a$/app: mine/'"


@pytest.fixture
def temporary(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The directory for temporary files."""
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    return tmp_path


@pytest.mark.parametrize(
    ("editor", "error"),
    [
        pytest.param(f"{CHANGE} -e 's/name: a$/name: other/'", "no valid changes were saved", id="refused"),
        pytest.param(f'sh -c "{CHANGE} $0; exit 1"', "a problem with the editor", id="editor-fails"),
        pytest.param(r"sed -i 's/app: a$/app: mine\xe4/'", "is not in UTF-8", id="other-encoding"),
    ],
)
def test_changes_that_were_not_saved_are_kept_in_a_private_file(
    server: Server,
    temporary: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    editor: str,
    error: str,
) -> None:
    monkeypatch.setenv("KUBE_EDITOR", editor)
    assert run(server, "edit", "configmap/a") == 1
    [copy] = temporary.glob("kubectl-edit-*.yaml")
    assert b"app: mine" in copy.read_bytes()
    assert stat.S_IMODE(copy.stat().st_mode) == 0o600
    printed = capsys.readouterr().err
    assert f'A copy of your changes has been stored to "{copy}"\n' in printed and error in printed


@pytest.mark.parametrize(
    ("editor", "exit_code", "label"),
    [(CHANGE, 0, "mine"), ("true", 0, "a"), ("truncate -s 0", 0, "a"), ("false", 1, "a"), ("/absent", 1, "a")],
)
def test_no_file_stays_if_no_change_is_lost(
    server: Server, temporary: Path, monkeypatch: pytest.MonkeyPatch, editor: str, exit_code: int, label: str
) -> None:
    server.objects["/openapi/v3"] = {"paths": {"api/v1": {"serverRelativeURL": "/core"}}}
    server.objects["/core"] = {"paths": {}, "components": {"schemas": {}}}
    monkeypatch.setenv("KUBE_EDITOR", editor)
    assert run(server, "edit", "configmap/a") == exit_code
    assert server.objects[f"{PLACE}/a"]["metadata"]["labels"] == {"app": label}
    assert not list(temporary.glob("kubectl-edit-*"))
