"""Kustomizations, charts and manifests, with and without the programs that render them."""

from pathlib import Path

import pytest

from minik8s.install.errors import InstallError
from minik8s.install.manifest_rendering import render

HOOK = "---\napiVersion: v1\nkind: Pod\nmetadata: {name: %s, annotations: {helm.sh/hook: %s}}\n"


@pytest.fixture(autouse=True)
def only_own_programs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.chdir(tmp_path)


def write_program(file: Path, script: str) -> None:
    file.write_text(f"#!/bin/sh\n{script}\n")
    file.chmod(0o755)


def test_unsupported_kustomization_falls_back_to_installed_kubectl_or_kustomize(tmp_path: Path) -> None:
    (tmp_path / "kustomization.yaml").write_text("replacements: []")
    with pytest.raises(InstallError, match=r"replacements\nIf kustomize or kubectl is installed"):
        render(tmp_path)
    write_program(tmp_path / "kubectl", 'echo "{apiVersion: v1, kind: Namespace, metadata: {name: $1}}"')
    assert render(tmp_path)[0]["metadata"] == {"name": "kustomize"}
    write_program(tmp_path / "kustomize", "echo '# Warning: old' >&2; echo no such file >&2; exit 1")
    with pytest.raises(InstallError, match=r"kustomize cannot render \S+: no such file$"):
        render(tmp_path)


def test_helm_chart_is_rendered_with_install_hooks_but_without_test_or_delete_hooks(tmp_path: Path) -> None:
    (tmp_path / "Chart.yaml").write_text("name: greeter")
    with pytest.raises(InstallError, match="helm is not in"):
        render(tmp_path)
    hooks = HOOK % ("$2", "'pre-upgrade,pre-install'") + HOOK % ("a", "test") + HOOK % ("b", "pre-delete")
    write_program(tmp_path / "helm", f'echo "{hooks}"')
    assert [each["metadata"]["name"] for each in render(tmp_path)] == ["greeter"]


@pytest.mark.parametrize(
    ("text", "message"),
    [("", "contains no objects"), ("a: b", "kind not set$"), ("{apiVersion: v1, kind: Pod}", "has no metadata.name")],
)
def test_empty_or_incomplete_manifest_is_an_install_error(tmp_path: Path, text: str, message: str) -> None:
    (tmp_path / "web.yaml").write_text(text)
    with pytest.raises(InstallError, match=message):
        render(tmp_path / "web.yaml")


def test_generate_name_is_replaced_by_a_numbered_name(tmp_path: Path) -> None:
    (tmp_path / "a.yaml").write_text("---\napiVersion: batch/v1\nkind: Job\nmetadata: {generateName: pi-}\n" * 2)
    assert [each["metadata"]["name"] for each in render(tmp_path / "a.yaml")] == ["pi-0", "pi-1"]
