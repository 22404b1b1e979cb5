"""How the versions of a source are rendered, and which of its values are secret."""

import json
import subprocess
import threading
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path

import pytest

from minik8s.install.helm_charts import HelmRelease, RenderedSource
from minik8s.rehearsal.errors import RehearsalError
from minik8s.rehearsal.setup.chart import HelmChart, with_next_version
from minik8s.rehearsal.setup.source import RenderedVersions, render_versions, secrets_to_hide
from minik8s.rehearsal.setup.source_locations import locate_previous, locate_source
from tests.rehearsal.charts import use_helm, write_chart
from tests.rehearsal.objects import document

SETTINGS = document("v1", "ConfigMap", "{{ .Release.Name }}", data={"version": "{{ .Chart.Version }}"})


def test_an_archive_of_the_next_version_is_rendered_as_the_same_release(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    use_helm(monkeypatch)
    path = write_chart(tmp_path / "chart", SETTINGS)
    archive = with_next_version(HelmChart(path, HelmRelease()), tmp_path).path
    objects = [source.objects[0] for source, _ in render_versions(path, HelmRelease(), archive).sources]
    assert [(item["metadata"]["name"], item["data"]["version"]) for item in objects] == [
        ("web", "1.0.0"),
        ("web", "1.0.1"),
    ]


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
            sources = render_versions(locate_source("shop/web", "1.0.0", tmp_path), HelmRelease(), archive).sources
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
def test_a_wrapper_is_refused_with_the_command_that_renders_it(
    tmp_path: Path, name: str, content: dict, command: str
) -> None:
    (tmp_path / name).write_text(json.dumps(content))
    with pytest.raises(RehearsalError, match=command):
        render_versions(tmp_path, HelmRelease())


def test_a_value_that_is_part_of_a_name_in_the_source_is_not_hidden() -> None:
    values = {"user": "keycloak", "password": "keycloak7"}
    secret = document("v1", "Secret", "sso-keycloak-db", stringData=values, data={"user": "a2V5Y2xvYWs="})
    (hidden,) = secrets_to_hide([secret], RenderedVersions([(RenderedSource([], [secret]), None)], "default"))
    assert (hidden["stringData"], hidden["data"]) == ({"password": "keycloak7"}, {})
