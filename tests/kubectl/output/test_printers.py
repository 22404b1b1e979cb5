"""The formats of -o."""

import pytest

from minik8s.kubectl.output.printers import to_json
from tests.kubectl.server import PLACE, Server, run


def test_json_is_written_as_go_writes_it():
    assert to_json({"b": "<&>", "a": []}) == '{\n    "a": [],\n    "b": "\\u003c\\u0026\\u003e"\n}\n'


@pytest.mark.parametrize(
    ("literal", "flag", "start"),
    [
        ("k=v", "-oJSON", b'{\n    "apiVersion"'),
        ('k="v"', "-ojsonpath={.data.k}", b'"v"'),
        ("k=/u0=", "--template={{.data.k | base64decode}}", b"\xfe\xed"),
    ],
)
def test_literal_is_printed_in_the_requested_format(server: Server, capfdbinary, literal: str, flag: str, start: bytes):
    assert run(server, "create", "configmap", "new", f"--from-literal={literal}", flag) == 0
    assert capfdbinary.readouterr().out.startswith(start)


def test_repeated_literal_is_refused(server: Server):
    assert run(server, "create", "configmap", "new", "--from-literal=k=1", "--from-literal=k=2") == 1


def test_template_function_that_is_not_implemented_is_refused(server: Server, capsys: pytest.CaptureFixture[str]):
    assert run(server, "get", "configmap", "a", "--template={{js .kind}}") == 1
    assert "is not supported here" in capsys.readouterr().err


def test_table_without_server_print_has_only_names_and_ages(server: Server, capsys: pytest.CaptureFixture[str]):
    row = {"cells": ["a", 0], "object": server.objects[f"{PLACE}/a"]}
    server.objects[f"{PLACE}/a"] = {"columnDefinitions": [{"name": "Name"}, {"name": "Data"}], "rows": [row]}
    assert run(server, "get", "configmap", "a", "--server-print=false", "--show-labels") == 0
    assert capsys.readouterr().out.split() == ["NAME", "AGE", "LABELS", "a", "<unknown>", "app=a"]
