"""How releases are written, as each version of Helm does it. The tests share one cluster."""

import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.harness.cluster_setup import ClusterSetup
from minik8s.install.helm_charts import RenderedSource
from minik8s.rehearsal.runs.fork_observer import observe_fork
from minik8s.rehearsal.runs.object_writer import ObjectWriter
from minik8s.rehearsal.runs.rehearsed_cluster import RehearsedCluster
from minik8s.rehearsal.runs.release_actions import change_version, install
from minik8s.rehearsal.setup.base_cluster import BaseCluster, base_cluster
from minik8s.rehearsal.setup.nodes import DEFAULT_CAPACITY, DEFAULT_ZONES, uniform_nodes
from minik8s.rehearsal.setup.source import RenderedVersions
from minik8s.rehearsal.setup.versions import Installer, SourceVersion
from minik8s.rehearsal.verdict.judgement import judge
from minik8s.rehearsal.verdict.problems import Problem
from minik8s.testing.exit_guard import kill_at_exit

pytestmark = pytest.mark.slow
NO_OPERATOR = ClusterSetup(())


def manifest(kind: str, name: str, hook: str = "", policy: str = "", **fields: object) -> dict:
    annotations = {"helm.sh/hook": hook, "helm.sh/hook-delete-policy": policy} if hook else {}
    metadata = {"name": name, "namespace": "shop", "annotations": annotations}
    return {"apiVersion": "batch/v1" if kind == "Job" else "v1", "kind": kind, "metadata": metadata, **fields}


def migration(hook: str, secret: str) -> dict:
    container = {"name": "migrate", "image": "migrate", "envFrom": [{"secretRef": {"name": secret}}]}
    return manifest(
        "Job", "migrate", hook, spec={"template": {"spec": {"restartPolicy": "Never", "containers": [container]}}}
    )


@pytest.fixture(scope="module")
def base() -> Iterator[BaseCluster]:
    source = RenderedVersions([(RenderedSource([], []), False)], "shop")
    with base_cluster(source, uniform_nodes(1, DEFAULT_ZONES, DEFAULT_CAPACITY), NO_OPERATOR) as started:
        yield started


@pytest.fixture
def cluster(base: BaseCluster) -> Iterator[RehearsedCluster]:
    with (
        kill_at_exit() as mark,
        base.snapshot.fork() as fork,
        observe_fork(fork, NO_OPERATOR, mark, threading.Event()) as observer,
    ):
        yield RehearsedCluster(observer, ObjectWriter(observer.api, base.served, {}, Path(fork.kubeconfig)), 0)


def problems(cluster: RehearsedCluster) -> list[Problem]:
    return judge(cluster.recording)[0]


@pytest.mark.parametrize("installer", Installer)
def test_only_helm_3_accepts_an_unknown_field(cluster: RehearsedCluster, installer: Installer) -> None:
    version = SourceVersion([manifest("ConfigMap", "web", colour="red")], installer=installer)
    assert install(cluster, version, "it is installed") == (installer is Installer.HELM_3)
    assert all("Helm 3 drops them" in each.explanation.change for each in problems(cluster))


@pytest.mark.parametrize("installer", [Installer.HELM_3, Installer.HELM_4])
def test_only_helm_4_accepts_a_hook_that_exists(cluster: RehearsedCluster, installer: Installer) -> None:
    version = SourceVersion(
        [], [manifest("ConfigMap", "web", "pre-install,pre-upgrade", "hook-failed")], installer=installer
    )
    assert install(cluster, version, "it is installed")
    assert change_version(cluster, version, version, "upgrade", "it is upgraded") == (installer is Installer.HELM_4)


def test_helm_4_does_not_overwrite_a_field_that_another_program_has_set(cluster: RehearsedCluster) -> None:
    version = SourceVersion([manifest("ConfigMap", "web", data={"size": "1"})], installer=Installer.HELM_4)
    assert install(cluster, version, "it is installed")
    assert not cluster.writer.patch(version.objects[0], {"data": {"size": "2"}})
    change_version(cluster, version, version, "upgrade", "it is upgraded")
    (problem,) = problems(cluster)
    assert "--force-conflicts" in problem.explanation.change


@pytest.mark.parametrize(
    ("hook", "secret", "starts"),
    [("pre-install", "own", False), ("post-install", "own", True), ("pre-install", "of-the-user", True)],
)
def test_a_hook_does_not_start_before_the_secret_of_its_own_chart(
    cluster: RehearsedCluster, hook: str, secret: str, starts: bool
) -> None:
    version = SourceVersion([manifest("Secret", "own")], [migration(hook, secret)], installer=Installer.HELM_4)
    assert install(cluster, version, "it is installed") == starts
    assert ["needs the Secret shop/own" in each.explanation.cause for each in problems(cluster)] == [True] * (
        not starts
    )


def test_an_upgrade_does_not_adopt_what_a_hook_has_left(cluster: RehearsedCluster) -> None:
    old = SourceVersion([], [manifest("Secret", "own", "pre-install")], installer=Installer.HELM_4)
    assert install(cluster, old, "it is installed")
    change_version(
        cluster, old, old._replace(objects=[manifest("Secret", "own")], hooks=[]), "upgrade", "it is upgraded"
    )
    assert [each.effect for each in problems(cluster)] == ["Helm refuses Secret shop/own when it is upgraded"]


@pytest.mark.parametrize("ttl_s", [None, 3600])
def test_an_upgrade_only_changes_a_job_that_has_deleted_itself(cluster: RehearsedCluster, ttl_s: int | None) -> None:
    old, new = (SourceVersion([migration("", secret)], installer=Installer.HELM_4) for secret in ("old", "new"))
    old.objects[0]["spec"]["ttlSecondsAfterFinished"] = ttl_s
    assert install(cluster, old, "it is installed")
    assert change_version(cluster, old, new, "upgrade", "it is upgraded") == bool(ttl_s)
