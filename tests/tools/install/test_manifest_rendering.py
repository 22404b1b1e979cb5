"""Kustomizations, charts and manifests, with and without the programs that render them."""

from pathlib import Path

import pytest

from minik8s.tools.install.errors import InstallError
from minik8s.tools.install.helm_charts import HelmRelease
from minik8s.tools.install.manifest_rendering import render, render_installation, render_source
from tests.tools.install.shell_scripts import write_program

HOOK = "---\napiVersion: v1\nkind: Pod\nmetadata: {name: %s, annotations: {helm.sh/hook: %s}}\n"


@pytest.fixture(autouse=True)
def only_own_programs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.chdir(tmp_path)


def test_unsupported_kustomization_falls_back_to_installed_kubectl_or_kustomize(tmp_path: Path) -> None:
    (tmp_path / "kustomization.yaml").write_text("replacements: []")
    with pytest.raises(InstallError, match=r"replacements\nIf kustomize or kubectl is installed"):
        render(tmp_path)
    write_program(tmp_path / "kubectl", 'echo "{apiVersion: v1, kind: Namespace, metadata: {name: $1}}"')
    assert render(tmp_path)[0]["metadata"] == {"name": "kustomize"}
    write_program(tmp_path / "kustomize", "echo '# Warning: old' >&2; echo no such file >&2; exit 1")
    with pytest.raises(InstallError, match=r"kustomize cannot render \S+: no such file$"):
        render(tmp_path)


@pytest.mark.parametrize(
    ("name", "version", "builder"),
    [
        ("kustomize", "v5.7.1", "installed"),
        ("kustomize", "{Version:kustomize/v3.8.7 GitCommit:ad092cc}", "own"),
        ("kubectl", "Client Version: v1.32.4\nKustomize Version: v5.5.0", "installed"),
        ("kubectl", "Client Version: v1.20.1", "own"),
        ("bin/kustomize", "{Version:kustomize/v3.8.7 GitCommit:ad092cc}", "installed"),
    ],
)
def test_current_or_project_kustomize_decides(tmp_path: Path, name: str, version: str, builder: str) -> None:
    (tmp_path / "kustomization.yaml").write_text("resources: [a.yaml]")
    (tmp_path / "a.yaml").write_text("{apiVersion: v1, kind: Namespace, metadata: {name: own}}")
    (tmp_path / "bin").mkdir()
    built = "{apiVersion: v1, kind: Namespace, metadata: {name: installed}}"
    write_program(tmp_path / name, f'[ $1 = version ] && echo "{version}" || echo "{built}"')
    assert render(tmp_path)[0]["metadata"]["name"] == builder


def test_a_projects_kustomize_for_another_machine_is_passed_over(tmp_path: Path) -> None:
    (tmp_path / "kustomization.yaml").write_text("resources: [a.yaml]")
    (tmp_path / "a.yaml").write_text("{apiVersion: v1, kind: Namespace, metadata: {name: own}}")
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/kustomize").write_bytes(b"\xcf\xfa\xed\xfe")
    (tmp_path / "bin/kustomize").chmod(0o755)
    assert render(tmp_path)[0]["metadata"]["name"] == "own"


def test_helm_chart_is_rendered_with_install_hooks_but_without_test_or_delete_hooks(tmp_path: Path) -> None:
    (tmp_path / "Chart.yaml").write_text("name: greeter")
    with pytest.raises(InstallError, match="helm is not in"):
        render(tmp_path)
    hooks = HOOK % ("$2", "'pre-upgrade,pre-install'") + HOOK % ("a", "test") + HOOK % ("b", "pre-delete")
    write_program(tmp_path / "helm", f'echo "{hooks}"')
    assert [each["metadata"]["name"] for each in render(tmp_path)] == ["greeter"]
    every = render_source(tmp_path, HelmRelease(name="own")).objects
    assert [each["metadata"]["name"] for each in every] == ["own", "a", "b"]


def test_helm_learns_the_release_and_the_served_kinds_with_those_of_the_charts_crds(tmp_path: Path) -> None:
    (tmp_path / "Chart.yaml").write_text("name: shop")
    crd = (
        "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: a}, spec: "
        "{group: %s, names: {kind: Cart}, versions: [{name: v1, served: true}, {name: v0, served: false}]}}"
    )
    output = [
        f"---\n# Source: shop/charts/carts/crds/a.yaml\n{crd % 'shop.example'}",
        f"---\n# Source: shop/templates/crds/b.yaml\n{crd % 'templated.example'}",
        "---\n# Source: shop/templates/c.yaml\n{apiVersion: v1, kind: ConfigMap, metadata: {name: c}, line: '$*'}",
    ]
    write_program(tmp_path / "helm", '[ $1 = show ] || echo "' + "\n".join(output) + '"')
    release = HelmRelease(set_values=["a=1"], api_versions=["more.example/v1"], is_upgrade=True)
    crds, objects = render_source(tmp_path, release)
    assert [each["spec"]["group"] for each in crds] == ["shop.example"]
    words = objects[-1]["line"].split()
    served = {word.partition("=")[2] for word in words if word.startswith("--api-versions=")}
    assert {"--set=a=1", "--is-upgrade"} <= {*words}
    assert {"policy/v1/PodDisruptionBudget", "shop.example/v1", "shop.example/v1/Cart", "more.example/v1"} <= served
    assert not {"shop.example/v0", "templated.example/v1"} & served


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


@pytest.mark.parametrize(
    ("version", "expected"),
    [
        ('""', "0.0.0"),
        ("", "0.0.0"),
        ("${VERSION}", "0.0.0"),
        ("{{ tag }}", "0.0.0"),
        ("'v1.2.3-rc.1' # a", "v1.2.3-rc.1"),
    ],
)
def test_a_chart_without_a_version_is_installed_from_a_copy(tmp_path: Path, version: str, expected: str) -> None:
    text = f"name: greeter\nversion: {version}\n"
    Path("chart").mkdir()
    Path("chart/Chart.yaml").write_text(text)
    script = (
        'echo "apiVersion: v1\nkind: ConfigMap\nmetadata:"; while read -r line; do echo "  $line"; done <$3/Chart.yaml'
    )
    write_program(tmp_path / "helm", f"[ $1 = template ] || exit 0; {script}")
    assert render_installation(Path("chart"))[0]["metadata"]["version"] == expected
    assert Path("chart/Chart.yaml").read_text() == text
