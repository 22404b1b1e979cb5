"""How the versions of a source are rendered, and which of its values are secret."""

import json
import shutil
import subprocess
import threading
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path

import pytest

from minik8s.testing.tools.rehearsal.errors import RehearsalError
from minik8s.testing.tools.rehearsal.setup.chart import HelmChart, with_next_version
from minik8s.testing.tools.rehearsal.setup.source import RenderedVersions, render_versions, secrets_to_hide
from minik8s.testing.tools.rehearsal.setup.source_locations import locate_previous, locate_source
from minik8s.tools.install.errors import InstallError
from minik8s.tools.install.helm_charts import HelmRelease, RenderedSource
from tests.testing.tools.rehearsal.charts import use_helm, write_chart
from tests.testing.tools.rehearsal.objects import document

SETTINGS = document("v1", "ConfigMap", "{{ .Release.Name }}", data={"version": "{{ .Chart.Version }}"})


@pytest.mark.long
def test_an_archive_of_the_next_version_is_rendered_as_the_same_release(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    use_helm(monkeypatch)
    path = write_chart(tmp_path / "chart", SETTINGS)
    archive = with_next_version(HelmChart(path, HelmRelease()), tmp_path).path
    objects = [
        source.objects[0] for source, _ in render_versions(path, HelmRelease(), archive, scratch=tmp_path).sources
    ]
    assert [(item["metadata"]["name"], item["data"]["version"]) for item in objects] == [
        ("web", "1.0.0"),
        ("web", "1.0.1"),
    ]


@pytest.mark.long
def test_a_chart_is_pulled_but_the_remote_part_of_its_schema_is_not(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    use_helm(monkeypatch)
    for name in ("HELM_REPOSITORY_CONFIG", "HELM_REPOSITORY_CACHE", "HELM_CACHE_HOME"):
        monkeypatch.setenv(name, str(tmp_path / name))
    with HTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path)) as server:
        url, path = f"http://127.0.0.1:{server.server_port}", write_chart(tmp_path / "chart", SETTINGS)
        (path / "values.schema.json").write_text(json.dumps({"$ref": f"{url}/missing.json"}))
        archive = with_next_version(HelmChart(path, HelmRelease()), tmp_path).path
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            subprocess.run(["helm", "repo", "index", tmp_path], check=True)
            subprocess.run(["helm", "repo", "add", "shop", url], check=True)
            sources = render_versions(
                locate_source("shop/web", "1.0.0", tmp_path), HelmRelease(), archive, scratch=tmp_path
            ).sources
        finally:
            server.shutdown()
    assert [source.objects[0]["data"]["version"] for source, _ in sources] == ["1.0.0", "1.0.1"]


def test_the_previous_version_can_be_a_git_revision(tmp_path: Path) -> None:
    path = write_chart(tmp_path / "repository/charts/web", values={"size": 1})
    git = ["git", "-C", str(tmp_path / "repository"), "-c", "user.name=a", "-c", "user.email=a@example.com"]
    for arguments in ("init -q", "add .", "commit -qm first"):
        subprocess.run([*git, *arguments.split()], check=True)
    (path / "values.yaml").write_text("size: 2")
    assert (locate_previous("HEAD", str(path), tmp_path) / "values.yaml").read_text() == "size: 1\n"
    with pytest.raises(RehearsalError, match="no git revision"):
        locate_previous("unknown", str(path), tmp_path)


@pytest.mark.parametrize(
    ("name", "content", "command"),
    [
        ("a.json", document("argoproj.io/v1alpha1", "Application", "web"), "argocd app manifests web"),
        ("a.json", document("helm.toolkit.fluxcd.io/v2", "HelmRelease", "web"), "helm template web"),
        ("helmfile.yaml", {"releases": []}, "helmfile --file"),
    ],
)
def test_argo_flux_and_helmfile_sources_are_refused_with_the_command_that_renders_them(
    tmp_path: Path, name: str, content: dict, command: str
) -> None:
    (tmp_path / name).write_text(json.dumps(content))
    with pytest.raises(RehearsalError, match=command):
        render_versions(tmp_path, HelmRelease(), scratch=tmp_path)


def test_a_value_that_is_part_of_a_name_in_the_source_is_not_hidden() -> None:
    values = {"user": "keycloak", "password": "keycloak7"}
    secret = document("v1", "Secret", "sso-keycloak-db", stringData=values, data={"user": "a2V5Y2xvYWs="})
    (hidden,) = secrets_to_hide([secret], RenderedVersions([(RenderedSource([], [secret]), None)], "default"))
    assert (hidden["stringData"], hidden["data"]) == ({"password": "keycloak7"}, {})


def write_parent(path: Path, repository: str = "") -> Path:
    """Write the chart `shop`, which depends on the chart `web`."""
    write_chart(path)
    dependency = {"name": "web", "version": "1.0.0", "repository": repository}
    chart = {"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": [dependency]}
    (path / "Chart.yaml").write_text(json.dumps(chart))
    return path


def helm(*arguments: str | Path) -> None:
    subprocess.run(["helm", *arguments], check=True, capture_output=True)


def rendered_data(versions: RenderedVersions) -> list[dict]:
    return [source.objects[0]["data"] for source, _ in versions.sources]


@pytest.mark.long
def test_a_pulled_chart_keeps_its_name_its_ci_files_and_the_files_of_its_subcharts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    use_helm(monkeypatch)
    data = {"script": "{{ .Files.Get `scripts/start` }}", "release": "{{ .Release.Name }}"}
    web = write_chart(tmp_path / "web", document("v1", "ConfigMap", "web", data=data))
    shop = write_parent(tmp_path / "shop")
    for file, text in {
        web / "scripts/start": "go",
        shop / ".helmignore": "scripts/",
        shop / "ci/a-values.yaml": "",
    }.items():
        file.parent.mkdir(exist_ok=True)
        file.write_text(text)
    helm("package", web, "-d", shop / "charts")
    helm("package", shop, "-d", tmp_path)
    (tmp_path / "shop-1.0.0.tgz").rename(tmp_path / "latest.tgz")
    with HTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path)) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            pulled = locate_source(f"http://127.0.0.1:{server.server_port}/latest.tgz", "", tmp_path)
        finally:
            server.shutdown()
    versions = render_versions(pulled, HelmRelease(), scratch=tmp_path)
    assert rendered_data(versions) == [{"script": "go", "release": "shop"}]
    assert [file.name for file in versions.sources[0][1].ci_files] == ["a-values.yaml"]


@pytest.mark.long
def test_a_git_revision_has_its_own_local_dependency(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    use_helm(monkeypatch)
    repository = tmp_path / "repository"
    web = write_chart(repository / "web", document("v1", "ConfigMap", "web", data={"age": "old"}))
    shop = write_parent(repository / "shop", "file://../web")
    (shop / "Chart.lock").write_text("{}")
    git = ["git", "-C", str(repository), "-c", "user.name=a", "-c", "user.email=a@example.com"]
    for arguments in ("init -q", "add .", "commit -qm first"):
        subprocess.run([*git, *arguments.split()], check=True)
    (web / "templates/all.yaml").write_text(json.dumps(document("v1", "ConfigMap", "web", data={"age": "new"})))
    helm("package", web, "-d", shop / "charts")
    versions = render_versions(shop, HelmRelease(), locate_previous("HEAD", str(shop), tmp_path), scratch=tmp_path)
    assert rendered_data(versions) == [{"age": "new"}, {"age": "old"}]


@pytest.mark.long
@pytest.mark.parametrize("major", [3, 4])
def test_helm_lookup_finds_an_existing_object_only_in_its_namespace(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, major: int
) -> None:
    use_helm(monkeypatch, major)
    monkeypatch.setenv("HELM_KUBECONTEXT", "of-the-user")
    key = (
        '{{ lookup "v1" "Secret" .Release.Namespace "licence" | dig "data" "key" "" | required "it needs a licence" }}'
    )
    path = write_chart(tmp_path / "chart", document("v1", "ConfigMap", "web", data={"key": key}))
    licence = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "licence"}, "stringData": {"key": "abc"}}
    assert rendered_data(render_versions(path, HelmRelease(), scratch=tmp_path, existing=[licence])) == [
        {"key": "YWJj"}
    ]
    elsewhere = licence | {"metadata": {"name": "licence", "namespace": "other"}}
    with pytest.raises(InstallError, match="it needs a licence"):
        render_versions(path, HelmRelease(), scratch=tmp_path, existing=[elsewhere])


def wrap_helm(directory: Path, monkeypatch: pytest.MonkeyPatch, script: str) -> None:
    """Let some lines of the shell precede each call of the real Helm."""
    use_helm(monkeypatch)
    (directory / "helm").write_text(f'#!/bin/sh\n{script}\nexec "{shutil.which("helm")}" "$@"\n')
    (directory / "helm").chmod(0o755)
    monkeypatch.setenv("PATH", str(directory), prepend=":")


@pytest.mark.long
def test_no_call_of_helm_gets_the_database_of_the_user(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    wrap_helm(tmp_path, monkeypatch, f'echo "$1 $HELM_DRIVER" >> {tmp_path}/calls; unset HELM_DRIVER')
    monkeypatch.setenv("HELM_DRIVER", "sql")
    ((_, chart),) = render_versions(write_chart(tmp_path / "chart", SETTINGS), HelmRelease(), scratch=tmp_path).sources
    with_next_version(chart, tmp_path)
    calls = set((tmp_path / "calls").read_text().splitlines())
    assert calls == {f"{command} secret" for command in ("version", "show", "template", "package")}


@pytest.mark.long
def test_an_old_helm_gets_a_chart_without_its_remote_schemas(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    wrap_helm(tmp_path, monkeypatch, 'case "$*" in version*) exec echo v3.15.4;; *--skip-schema*) exit 1;; esac')
    web, shop = write_chart(tmp_path / "web", SETTINGS), write_parent(tmp_path / "shop")
    with HTTPServer(("127.0.0.1", 0), SimpleHTTPRequestHandler) as closed:
        schema = json.dumps({"$ref": f"http://127.0.0.1:{closed.server_port}/a.json"})
    for path in (web, shop):
        (path / "values.schema.json").write_text(schema)
    helm("package", web, "-d", shop / "charts")
    versions = render_versions(shop, HelmRelease(), scratch=tmp_path)
    assert (rendered_data(versions), versions.sources[0][1].skips_schema) == ([{"version": "1.0.0"}], True)
    assert (shop / "values.schema.json").exists()


def test_missing_directory_is_not_called_a_chart_if_helm_is_missing_too(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(RehearsalError, match=r"no file or directory charts/web, .* pull it: helm is not in \$PATH"):
        locate_source("charts/web", "", tmp_path)
