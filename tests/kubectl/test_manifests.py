"""What is a manifest, and what is none."""

import json
import socket
import threading
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import pytest

from minik8s.api.syntax.selectors import field_selector_terms
from tests.kubectl.server import Server, configmap, names, run


@pytest.mark.parametrize(
    "text",
    [
        "hello", "[1]", "{", "a: [", "kind: 5\napiVersion: v1", "kind: ConfigMap\napiVersion: 1",
        "{kind: ConfigMap, apiVersion: v1, metadata: x}", "{kind: ConfigMap, apiVersion: v1, metadata: {name: 5}}",
        "{kind: ConfigMap, apiVersion: v1, metadata: {name: a, labels: x}}",
        "{kind: List, apiVersion: v1, items: [null]}",
        "{kind: List, apiVersion: v1, items: [{a: b}]}",
    ],
)  # fmt: skip
def test_invalid_manifest_is_reported(server: Server, file: Path, capsys: pytest.CaptureFixture[str], text: str):
    file.write_text(text)
    for command in ("apply", "delete"):
        assert run(server, command, "-f", str(file)) == 1
        assert capsys.readouterr().err.startswith("error: error ")
    assert names(server) == ["a", "b"]


@pytest.mark.parametrize("command", ["apply", "create"])
def test_files_after_a_bad_one_are_read_and_all_errors_are_printed(
    server: Server, tmp_path: Path, capsys: pytest.CaptureFixture[str], command: str
):
    (tmp_path / "1.yaml").write_text("{apiVersion: v1, kind: Absent, metadata: {name: c}}")
    (tmp_path / "2.yaml").write_text("server: {port: 8080}")
    (tmp_path / "3.yaml").write_text("a: [")
    (tmp_path / "4.json").write_text(json.dumps(configmap(name="last")))
    assert run(server, command, "-f", str(tmp_path)) == 1
    errors = capsys.readouterr().err
    assert [name for name in ("1.yaml", "2.yaml", "3.yaml") if name not in errors] == []
    assert names(server) == ["a", "b", "last"]


def test_watch_names_a_bad_file(server: Server, file: Path, capsys: pytest.CaptureFixture[str]):
    file.write_text("a: [")
    assert run(server, "get", "--watch", "-f", str(file)) == 1
    assert f"error parsing {file}" in capsys.readouterr().err


def test_nothing_is_changed_if_a_path_does_not_exist(server: Server, file: Path):
    file.write_text(json.dumps(configmap(name="a")))
    assert run(server, "delete", "-f", str(file), "-f", f"{file}.absent") == 1
    assert names(server) == ["a", "b"]


def test_items_without_a_kind_inherit_it_from_their_typed_list(server: Server, file: Path):
    file.write_text("{kind: ConfigMapList, apiVersion: v1, items: [{metadata: {name: a}}]}")
    assert run(server, "delete", "-f", str(file)) == 0
    assert names(server) == ["b"]


@pytest.mark.parametrize("first", ["{kind: ConfigMap, apiVersion: v1", '{"kind": "ConfigMap", "apiVersion": "v1"'])
def test_multi_document_yaml_starting_with_a_brace_is_not_mistaken_for_json(server: Server, file: Path, first: str):
    more = "\n---\n".join(f"{{kind: ConfigMap, apiVersion: v1, metadata: {{name: {name}}}}}" for name in "bc")
    file.write_text(f'{first}, "metadata": {{"name": "a"}}}}\n---\n{more}\n')
    assert run(server, "delete", "--ignore-not-found", "-f", str(file)) == 0
    assert names(server) == []


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-be"])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
def test_manifest_is_read_in_any_unicode_encoding_and_line_ending(server: Server, file: Path, encoding: str, end: str):
    documents = "\n---\n".join(f"kind: ConfigMap\napiVersion: v1\nmetadata:\n  name: {name}" for name in "ab")
    file.write_bytes(documents.replace("\n", end).encode(encoding))
    assert run(server, "delete", "-f", str(file)) == 0
    assert names(server) == []


def test_json_in_a_legacy_code_page_is_read_with_a_warning(
    server: Server, file: Path, capsys: pytest.CaptureFixture[str]
):
    text = '{"kind": "ConfigMap", "apiVersion": "v1", "metadata": {"name": "a"},\n "data": {"a": "ü"}}'
    file.write_bytes(text.encode("latin-1"))
    assert run(server, "delete", "-f", str(file)) == 0
    assert f"Warning: {file}: line 2 is not in UTF-8" in capsys.readouterr().err


def test_filename_glob_matches_files_and_directories(server: Server, tmp_path: Path):
    (tmp_path / "of.json").mkdir()
    for name, place in (("a", "a.json"), ("b", "of.json/b.yaml")):
        (tmp_path / place).write_text(f"{{kind: ConfigMap, apiVersion: v1, metadata: {{name: {name}}}}}")
    assert run(server, "delete", "-f", f"{tmp_path}/*.json") == 0
    assert run(server, "delete", "-f", f"{tmp_path}/*.yaml") == 1
    assert names(server) == []


def test_truncated_download_of_a_manifest_url_is_not_applied(server: Server, capsys: pytest.CaptureFixture[str]):
    def serve(listening: socket.socket) -> None:
        client, _ = listening.accept()
        with client:
            client.recv(4096)
            whole = "{kind: ConfigMap, apiVersion: v1, metadata: {name: c}}\n---\n"
            client.sendall(f"HTTP/1.1 200 OK\r\nContent-Length: {2 * len(whole)}\r\n\r\n{whole}".encode())

    with socket.create_server(("127.0.0.1", 0)) as listening:
        threading.Thread(target=serve, args=(listening,), daemon=True).start()
        assert run(server, "apply", "-f", f"http://127.0.0.1:{listening.getsockname()[1]}/web.yaml") == 1
    assert "IncompleteRead" in capsys.readouterr().err
    assert names(server) == ["a", "b"]


def test_unreachable_manifest_url_is_reported(server: Server, capsys: pytest.CaptureFixture[str]):
    with socket.socket() as silent:
        silent.bind(("127.0.0.1", 0))
        place = f"127.0.0.1:{silent.getsockname()[1]}"
        assert run(server, "apply", "-f", f"http://{place}/web.yaml") == 1
    assert capsys.readouterr().err.startswith(f"The connection to the server {place} was refused")


def test_name_with_an_operator_is_escaped_in_field_selectors(server: Server, monkeypatch: pytest.MonkeyPatch):
    terms = []
    answer = server.answer

    def record_selector(method: str, target: str, body: dict):
        for selector in parse_qs(urlsplit(target).query).get("fieldSelector", []):
            terms.extend(field_selector_terms(selector))
        return answer(method, target, body)

    monkeypatch.setattr(server, "answer", record_selector)
    assert run(server, "events", "--for", "clusterrole/cn=a") == 0
    assert ("involvedObject.name", True, "cn=a") in terms


def test_whole_float_in_a_kustomization_is_an_integer(server: Server, tmp_path: Path):
    (tmp_path / "a.yaml").write_text("{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {priority: 1e+06}}")
    (tmp_path / "kustomization.yaml").write_text("resources: [a.yaml]")
    assert run(server, "create", "-k", str(tmp_path)) == 0
    assert json.dumps(server.objects["/api/v1/namespaces/default/pods/a"]["spec"]) == '{"priority": 1000000}'
