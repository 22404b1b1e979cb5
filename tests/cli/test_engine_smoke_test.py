"""A trial passes only if its pod has ended well, and deletes its cluster whatever happens. No command really runs."""

import contextlib
import json
import subprocess

import pytest

from minik8s.cli import engine_smoke_test
from minik8s.cli.engine_smoke_test import try_engine
from minik8s.kit.process.python_command import PYTHON


class Commands:
    """Stands for minik8s. The command `failing` fails, and the pod has the state `end`."""

    def __init__(self) -> None:
        self.failing = ""
        self.end = {"exitCode": 0}
        self.names: list[str] = []

    def run(self, command, **options) -> subprocess.CompletedProcess:
        first, *arguments = (word for word in command[len(PYTHON) + 2 :] if not word.startswith("--"))
        name = arguments[0] if first in ("kubectl", "image") else first
        self.names.append(name + " --delete" * ("--delete" in command))
        pod = {"status": {"containerStatuses": [{"state": {"terminated": self.end}}]}}
        output = json.dumps(pod) if "json" in arguments else "no volume" if "events" in arguments else "Pending"
        return subprocess.CompletedProcess(command, int(name == self.failing), output, "progress\nthe reason\n")


@pytest.fixture
def commands(monkeypatch: pytest.MonkeyPatch) -> Commands:
    commands = Commands()
    monkeypatch.setattr(subprocess, "run", commands.run)
    monkeypatch.setattr(engine_smoke_test, "guard_temporary_cluster", lambda directory: contextlib.nullcontext({}))
    return commands


@pytest.mark.parametrize(
    ("engine", "images"), [("fake", []), ("process", ["build", "load"]), ("oci", ["build", "load"])]
)
def test_trial_waits_for_its_pod_and_builds_an_image_unless_the_engine_is_fake(commands, engine, images):
    assert not try_engine(engine).failure
    assert commands.names == ["up", *images, "create", "wait", "get", "down --delete"]


@pytest.mark.parametrize(
    ("failing", "end", "failure"),
    [
        ("up", {}, "minik8s up: the reason"),
        ("wait", {}, "a pod did not succeed within 60 s: Pending no volume"),
        ("", {"exitCode": 3, "reason": "Error", "message": "no\n secret"}, "a pod ended with exit code 3: no secret"),
        ("", {"exitCode": 3, "reason": "Error"}, "a pod ended with exit code 3: Error"),
        ("down", {"exitCode": 0}, ""),
    ],
)
def test_failure_has_its_reason_and_leaves_no_cluster(commands, failing, end, failure):
    commands.failing, commands.end = failing, end
    assert (try_engine("process").failure, commands.names[-1]) == (failure, "down --delete")
