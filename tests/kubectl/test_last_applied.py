"""The annotation that apply goes by, set by a file and by hand."""

import json
from pathlib import Path

import pytest

from minik8s.kubectl.write_requests import LAST_APPLIED
from tests.kubectl.server import PLACE, Server, configmap, run


def noted(server: Server, name: str) -> dict:
    found = server.objects[f"{PLACE}/{name}"]
    return {"data": found.get("data"), "noted": json.loads(found["metadata"]["annotations"][LAST_APPLIED]).get("data")}


def test_set_last_applied_changes_only_the_annotation(server: Server, file: Path, capsys: pytest.CaptureFixture[str]):
    file.write_text(json.dumps(configmap(name="a") | {"data": {"k": "v"}}))
    line = ("apply", "set-last-applied", "-f", str(file))
    assert run(server, *line) == 1
    assert "run the command with --create-annotation" in capsys.readouterr().err
    assert run(server, *line, "--create-annotation") == 0
    assert run(server, *line) == 0
    assert capsys.readouterr().out == "configmap/a configured\nset-last-applied a: no changes required.\n"
    assert noted(server, "a") == {"data": None, "noted": {"k": "v"}}


def test_edit_last_applied_changes_only_the_annotation(server: Server, file: Path, monkeypatch: pytest.MonkeyPatch):
    file.write_text(json.dumps(configmap(name="new") | {"data": {"k": "v"}}))
    assert run(server, "apply", "-f", str(file)) == 0
    monkeypatch.setenv("KUBE_EDITOR", "sed -i 's/k: v/k: w/'")
    assert run(server, "apply", "edit-last-applied", "configmap/new") == 0
    assert noted(server, "new") == {"data": {"k": "v"}, "noted": {"k": "w"}}
