"""What `kubectl apply` creates, and what --prune deletes."""

import json
from pathlib import Path

import pytest

from tests.kubectl.server import PLACE, RBAC, Server, configmap, names, run


def test_prune_looks_only_into_the_namespaces_of_the_manifests(server: Server, file: Path):
    file.write_text(json.dumps(configmap(name="old")))
    assert run(server, "apply", "-f", str(file)) == 0
    prune = ("--prune", "--all", "--prune-allowlist=core/v1/ConfigMap")
    file.write_text(json.dumps({"apiVersion": f"{RBAC}/v1", "kind": "ClusterRole", "metadata": {"name": "r"}}))
    assert run(server, "apply", "-f", str(file), *prune) == 0
    assert names(server) == ["a", "b", "old", "r"]
    file.write_text(json.dumps(configmap(name="new")))
    assert run(server, "apply", "-f", str(file), *prune) == 0
    assert names(server) == ["a", "b", "new", "r"]


def test_prune_without_a_selector_changes_nothing(server: Server, file: Path):
    file.write_text(json.dumps(configmap(name="new")))
    assert run(server, "apply", "-f", str(file), "--prune") == 1
    assert names(server) == ["a", "b"]


def test_apply_omits_null_fields_on_create_but_keeps_them_in_last_applied(server: Server, file: Path):
    file.write_text(json.dumps(configmap(name="new") | {"data": {"title": None, "a": ""}}))
    assert run(server, "apply", "-f", str(file)) == 0
    created = server.objects[f"{PLACE}/new"]
    assert created["data"] == {"a": ""}
    assert '"title":null' in "".join(created["metadata"]["annotations"].values())


def test_nothing_is_pruned_after_a_bad_file(server: Server, file: Path):
    file.write_text(json.dumps(configmap(name="old")))
    assert run(server, "apply", "-f", str(file)) == 0
    file.write_text("a: [")
    file.with_name("new.json").write_text(json.dumps(configmap(name="new")))
    assert run(server, "apply", "-f", str(file.parent), "--prune", "--all", "--prune-allowlist=core/v1/ConfigMap") == 1
    assert names(server) == ["a", "b", "new", "old"]


@pytest.mark.parametrize("line", ["apply --force --dry-run=server", "replace --force --dry-run=client"])
def test_dry_run_with_force_deletes_nothing(server: Server, file: Path, line: str):
    server.objects[f"{PLACE}/a"]["metadata"]["uid"] = "1"
    file.write_text(json.dumps(configmap(name="a")))
    assert run(server, *line.split(), "-f", str(file)) == 1
    assert names(server) == ["a", "b"]


def test_overwrite_false_keeps_what_somebody_else_has_changed(
    server: Server, file: Path, capsys: pytest.CaptureFixture[str]
):
    patch = {"requestBody": {"content": {"application/strategic-merge-patch+json": {}}}}
    kind = {"x-kubernetes-group-version-kind": [{"group": "", "version": "v1", "kind": "ConfigMap"}]}
    server.objects["/openapi/v3"] = {"paths": {"api/v1": {"serverRelativeURL": "/core"}}}
    server.objects["/core"] = {
        "paths": {"/api/v1/namespaces/{namespace}/configmaps/{name}": {"patch": patch}},
        "components": {"schemas": {"ConfigMap": kind}},
    }

    def apply(**data: str) -> int:
        file.write_text(json.dumps(configmap(name="new") | {"data": data}))
        return run(server, "apply", "--overwrite=false", "--force", "-f", str(file))

    assert apply(size="1") == 0
    assert apply(size="2") == 0
    server.objects[f"{PLACE}/new"]["data"]["size"] = "3"
    assert apply(size="4") == 1
    assert "somebody else has changed data.size" in capsys.readouterr().err
    assert server.objects[f"{PLACE}/new"]["data"] == {"size": "3"}


def test_annotation_without_a_value_is_applied_as_empty_text(server: Server, file: Path):
    file.write_text(json.dumps(configmap() | {"metadata": {"name": "new", "annotations": {"skip-backup": None}}}))
    assert run(server, "apply", "-f", str(file)) == 0
    assert server.objects[f"{PLACE}/new"]["metadata"]["annotations"]["skip-backup"] == ""


@pytest.mark.parametrize("command", ["apply", "create"])
def test_new_object_is_sent_without_its_resource_version(server: Server, file: Path, command: str):
    file.write_text(json.dumps(configmap() | {"metadata": {"name": "new", "resourceVersion": "9999"}}))
    assert run(server, command, "-f", str(file)) == 0
    assert server.objects[f"{PLACE}/new"]["metadata"].get("resourceVersion") != "9999"
