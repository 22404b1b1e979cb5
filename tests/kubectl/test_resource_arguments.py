"""Which objects a command is about."""

import json
import socket
from pathlib import Path

import pytest

from tests.kubectl.server import PLACE, Server, configmap, names, run


@pytest.mark.parametrize("command", ["delete", "replace --force", "annotate x=y", "describe", "diff"])
def test_object_without_a_name_does_not_select_all_of_its_kind(
    server: Server, file: Path, capsys: pytest.CaptureFixture[str], command: str
):
    file.write_text(json.dumps(configmap(generateName="a-")))
    assert run(server, *command.split(), "-f", str(file)) != 0
    assert capsys.readouterr().err == "error: resource name may not be empty\n"
    assert names(server) == ["a", "b"]


@pytest.mark.parametrize("name", ["a?", "..", "a%2Fb"])
def test_name_with_url_special_characters_does_not_delete_another_object(server: Server, name: str):
    assert run(server, "delete", "configmap", name) == 1
    assert names(server) == ["a", "b"]


@pytest.mark.parametrize(("command", "left"), [("delete", ["b"]), ("apply", ["a", "b"]), ("create", ["a", "b"])])
def test_label_selector_filters_the_objects_of_manifest_files(
    server: Server, file: Path, command: str, left: list[str]
):
    new = configmap(name="c", labels={"app": "c"})
    file.write_text("".join(map(json.dumps, [*server.objects.values(), new])))
    if command != "delete":
        del server.objects[f"{PLACE}/a"]
    assert run(server, command, "-f", str(file), "-l", "app=a") == 0
    assert names(server) == left


def test_top_nodes_omits_metrics_of_a_deleted_node(server: Server, capsys: pytest.CaptureFixture[str]):
    gone = {"metadata": {"name": "gone"}, "usage": {"cpu": "1", "memory": "1Mi"}}
    server.objects["/apis/metrics.k8s.io/v1beta1/nodes/gone"] = gone
    assert run(server, "top", "nodes") == 0
    assert capsys.readouterr().out.split("\n")[1:] == [""]


def test_unreachable_server_is_not_reported_as_a_missing_kind(server: Server, capsys: pytest.CaptureFixture[str]):
    with socket.socket() as silent:
        silent.bind(("127.0.0.1", 0))
        server.url = f"http://127.0.0.1:{silent.getsockname()[1]}"
        assert run(server, "run", "p", "--image=a") == 1
    assert capsys.readouterr().err.startswith("The connection to the server 127.0.0.1:")
