"""How the versions of a source are rendered, and which of its values are secret."""

from pathlib import Path

import pytest

from minik8s.install.helm_charts import HelmRelease, RenderedSource
from minik8s.rehearsal.errors import RehearsalError
from minik8s.rehearsal.setup.source import RenderedVersions, render_versions, secrets_to_hide
from minik8s.rehearsal.setup.versions import Installer, TargetOfSource
from tests.rehearsal.objects import document
from tests.rehearsal.setup.test_versions import SERVED

HELM = """#!/bin/sh
case "$*" in
show*) ;;
*--is-upgrade*) echo "the password is missing" >&2; exit 1 ;;
*) echo "{apiVersion: v1, kind: ConfigMap, metadata: {name: $2}}" ;;
esac
"""
HELM_WITH_CLUSTER = """#!/bin/sh
case "$*" in
show*) ;;
version*) echo v3.19.0 ;;
*/failing*) exit 1 ;;
*--dry-run=server*) echo "{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: a}, line: '$*'}" ;;
*) echo "{apiVersion: policy/v1beta1, kind: PodDisruptionBudget, metadata: {name: a}}" ;;
esac
"""


def test_an_archive_and_a_chart_that_refuses_upgrades_are_rendered_as_one_release(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "helm").write_text(HELM)
    (tmp_path / "helm").chmod(0o755)
    (tmp_path / "Chart.yaml").write_text("name: web")
    (tmp_path / "web-1.4.0.tgz").touch()
    monkeypatch.setenv("PATH", str(tmp_path))
    rendered = render_versions(tmp_path, HelmRelease(), tmp_path / "web-1.4.0.tgz")
    assert [source.objects[0]["metadata"]["name"] for source, _ in rendered.sources] == ["web"] * 3


@pytest.fixture
def chart(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A chart that prefers a removed API version, which Helm only knows to be missing if it can ask a cluster."""
    (tmp_path / "helm").write_text(HELM_WITH_CLUSTER)
    (tmp_path / "helm").chmod(0o755)
    (tmp_path / "Chart.yaml").write_text("name: web")
    monkeypatch.setenv("PATH", str(tmp_path))
    return tmp_path


def test_a_chart_with_a_removed_version_and_an_upgrade_are_rendered_in_the_cluster(chart: Path) -> None:
    versions = render_versions(chart, HelmRelease(), chart).prepared(TargetOfSource(SERVED), chart / "base")
    assert versions.upgraded
    installed, upgraded = (each.objects[0] for each in (versions.current, versions.upgraded(chart / "fork")))
    assert installed["apiVersion"] == "policy/v1"
    assert {f"--kubeconfig={chart}/base", "--kube-apiserver=", "--validate"} <= {*installed["line"].split()}
    assert {f"--kubeconfig={chart}/fork", "--is-upgrade"} <= {*upgraded["line"].split()}
    assert versions.current.installer is Installer.HELM_3


def test_a_removed_version_is_refused_if_helm_cannot_render_without_it(chart: Path) -> None:
    with pytest.raises(RehearsalError, match='in version "policy/v1beta1"'):
        render_versions(chart, HelmRelease()).prepared(TargetOfSource(SERVED), chart / "failing")


def test_a_value_that_is_part_of_a_name_in_the_source_is_not_hidden() -> None:
    values = {"user": "keycloak", "password": "keycloak7"}
    secret = document("v1", "Secret", "sso-keycloak-db", stringData=values, data={"user": "a2V5Y2xvYWs="})
    (hidden,) = secrets_to_hide([secret], RenderedVersions([(RenderedSource([], [secret]), True)], "default"))
    assert (hidden["stringData"], hidden["data"]) == ({"password": "keycloak7"}, {})
