"""The commands for nodes change no object of another kind."""

import pytest

from tests.kubectl.server import PLACE, Server, run


@pytest.mark.parametrize("line", ["cordon configmap/a", "taint configmap a key=value:NoSchedule"])
def test_object_that_is_no_node_is_refused(server: Server, capfd: pytest.CaptureFixture[str], line: str) -> None:
    assert run(server, *line.split()) == 1
    assert "configmaps" in capfd.readouterr().err and "spec" not in server.objects[f"{PLACE}/a"]
