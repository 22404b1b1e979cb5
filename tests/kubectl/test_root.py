"""Nonsense is answered by a line, not by a traceback."""

import sys

import pytest

from minik8s.kubectl.root import main
from tests.kubectl.server import Server, names, run


@pytest.mark.parametrize(
    "line",
    [
        "get configmaps -s http://x:abc", "get configmaps -s https://[::1", "get configmap a -o jsonpath={.x[a]}",
        "get configmap a -o jsonpath={.kind[0]}", "get configmap a -o go-template={{range.kind}}{{len.x}}{{end}}",
        "get configmap a -o go-template={{,}}", "run p --image=a --overrides=[5]", "run p --image=a --port=x",
        "run p --image=A:b:c", "label configmap a b=c=d", "taint node n a=b", "taint node n a/b/c=d:NoSchedule",
        "apply -f http://[::1", "apply -f http://a:x/", "config view -o wide", "proxy --port=99999",
    ],
)  # fmt: skip
def test_invalid_command_line_is_reported(server: Server, capsys: pytest.CaptureFixture[str], line: str):
    assert run(server, *line.split()) == 1
    assert capsys.readouterr().err.startswith(("error: ", "Unable"))


def test_command_succeeds_with_stdout_closed(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(sys, "stdout", None)
    assert main(["options"]) == 0
    sys.stdout.close()


@pytest.mark.parametrize(
    ("flag", "said", "made"),
    [("--dry-run", "=client", []), ("--dry-run=true", "=client", []), ("--dry-run=false", "=none", ["p"])],
)
def test_legacy_dry_run_flag_syntax_is_accepted(
    server: Server, capsys: pytest.CaptureFixture[str], flag: str, said: str, made: list[str]
):
    server.objects.clear()
    assert run(server, "run", "p", "--image=a", flag) == 0
    warning = f"Warning: {flag} is deprecated and can be replaced with --dry-run{said}.\n"
    assert (capsys.readouterr().err, names(server)) == (warning, made)
