"""`kubectl delete --interactive` asks first."""

import io

import pytest

from tests.kubectl.server import Server, names, run


@pytest.mark.parametrize(("answer", "left"), [("y\n", []), ("n\n", ["a", "b"]), ("", ["a", "b"])])
def test_interactive_deletion_needs_a_yes(
    server: Server, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, answer: str, left: list[str]
):
    monkeypatch.setattr("sys.stdin", io.StringIO(answer))
    assert run(server, "delete", "configmaps", "--all", "-i") == 0
    assert capsys.readouterr().out.startswith("You are about to delete the following 2 resource(s):\nconfigmap/a\n")
    assert names(server) == left
