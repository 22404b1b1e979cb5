"""Commands with --local need no server, and report bad files and patches."""

import json
from pathlib import Path

import pytest

from minik8s.kubectl.root import main

POD = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": {"containers": [{"name": "c"}]}}


def run_locally(file: Path, document: dict, line: str) -> int:
    file.write_text(json.dumps(document))
    return main([*line.split(), "--kubeconfig=/absent", "--local", "-f", str(file), "-o", "json"])


def test_local_change_is_printed_without_a_kubeconfig(file: Path, capsys: pytest.CaptureFixture[str]):
    assert run_locally(file, POD, "set image c=a") == 0
    assert json.loads(capsys.readouterr().out) == POD | {"spec": {"containers": [{"name": "c", "image": "a"}]}}


@pytest.mark.parametrize(
    ("fields", "line", "message"),
    [
        ({"spec": None}, "set image c=a", "has no pod spec"),
        ({"spec": {"containers": [{}]}}, "set env a=b", "must have a name"),
        ({}, "set env --from=secret/a", "cannot be used with --local"),
        ({}, "label pod/p a=b", "by --filename"),
        ({}, "label a=b --dry-run=server", "cannot specify --local and --dry-run=server"),
        ({}, "patch -p []", "must be an object"),
        ({}, "patch --type=json -p {}", "must be a list"),
        ({}, 'patch --type=merge -p {"metadata":null}', "no metadata"),
        ({"kind": "Own"}, "patch -p {}", "try --type merge"),
    ],
)
def test_bad_input_is_reported(file: Path, capsys: pytest.CaptureFixture[str], fields: dict, line: str, message: str):
    assert run_locally(file, POD | fields, line) == 1
    assert message in capsys.readouterr().err


def test_patch_may_have_the_escapes_of_json(file: Path, capsys: pytest.CaptureFixture[str]):
    assert run_locally(file, POD, r'patch -p {"metadata":{"annotations":{"a":"\/\ud83d\ude80"}}}') == 0
    assert json.loads(capsys.readouterr().out)["metadata"]["annotations"] == {"a": "/\U0001f680"}


@pytest.mark.parametrize("patch", ["{metadata:{labels:{a:b}}}", " {metadata: {labels: {a: b}}}"])
def test_patch_that_begins_with_a_brace_must_be_json(file: Path, capsys: pytest.CaptureFixture[str], patch: str):
    file.write_text(json.dumps(POD))
    assert main(["patch", "--kubeconfig=/absent", "--local", "-f", str(file), "--type=merge", "-p", patch]) == 1
    assert "looking for beginning of object key string" in capsys.readouterr().err


def test_amount_that_is_no_quantity_is_refused(file: Path, capsys: pytest.CaptureFixture[str]):
    assert run_locally(file, POD, "set resources --limits=memory=1GB") == 1
    assert capsys.readouterr().err.startswith("error: quantities must match")


def test_patch_in_another_encoding_is_refused(file: Path, capsys: pytest.CaptureFixture[str]):
    patch = file.with_name("patch.json")
    patch.write_bytes('{"metadata": {"annotations": {"a": "ä"}}}'.encode("latin-1"))
    assert run_locally(file, POD, f"patch --type=merge --patch-file={patch}") == 1
    assert "UTF-8" in capsys.readouterr().err
