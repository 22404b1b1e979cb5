"""A cluster for tests as an object."""

import subprocess
import warnings
from pathlib import Path
from types import SimpleNamespace

import pytest

from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.directory.requested_settings import resolve_settings
from minik8s.cluster.engine_choice import choose_engine
from minik8s.cluster.processes.supervisor_state import read_state
from minik8s.kit.machine.facts import collect_machine_facts
from minik8s.testing import cluster


def test_cluster_kept_running_after_the_tests_emits_no_resource_warning(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    started = []

    def start(directory, wanted, *_, **__):
        resolve_settings(directory, wanted)
        started.append(subprocess.Popen(["sleep", "60"]))
        return None, started[0]

    monkeypatch.setattr(cluster, "start_cluster", start)
    monkeypatch.setattr(cluster, "default_data_directory", lambda: tmp_path)
    monkeypatch.setattr(cluster.own_clusters, "running", [])
    kept = cluster.Cluster(nodes=0).keep("a")
    with pytest.raises(ClusterError, match="this cluster is already running"):
        kept.__enter__()
    (supervisor,) = started
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("error")
            supervisor.__del__()
    finally:
        supervisor.returncode = None
        supervisor.kill()
        supervisor.wait()


def test_kept_cluster_adds_its_extra_config_to_the_saved_one(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def start(directory, wanted, *_, **__):
        return resolve_settings(directory, wanted), SimpleNamespace()

    monkeypatch.setattr(cluster, "start_cluster", start)
    monkeypatch.setattr(cluster, "default_data_directory", lambda: tmp_path)
    monkeypatch.setattr(cluster.own_clusters, "running", [])
    cluster.Cluster(nodes=0, extra_config={"apiserver.event-ttl": "2h"}).keep("a")
    kept = cluster.Cluster(nodes=0, extra_config={"kubelet.max-pods": "7"}).keep("a")
    assert kept.record.extra_config == {"apiserver.event-ttl": "2h", "kubelet.max-pods": "7"}


@pytest.mark.parametrize("key", ["api-server.event-ttl", "event-ttl", "apiserver."])
def test_extra_config_without_a_known_component_and_a_flag_is_refused(key: str) -> None:
    with pytest.raises(ClusterError, match=r"is not COMPONENT\.FLAG, with one of store, apiserver"):
        cluster.Cluster(extra_config={key: "2h"})


def test_logs_of_a_cluster_that_does_not_start_are_kept(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def start(directory, wanted, *_, **__):
        resolve_settings(directory, wanted)
        (directory / "logs").mkdir(exist_ok=True)
        (directory / "logs/together.log").write_text("the cause")
        (directory / "logs/dns.log").symlink_to("together.log")
        (directory / "logs/proxy.log").symlink_to("never-written.log")
        raise ClusterError("it did not start")

    monkeypatch.setattr(cluster, "start_cluster", start)
    with pytest.raises(ClusterError, match="it did not start"), cluster.Cluster(nodes=0, logs_dir=tmp_path / "kept"):
        pass
    logs = {log.name: log.read_text() for log in tmp_path.glob("kept/test-*/*")}
    assert logs == {"together.log": "the cause", "dns.log": "the cause"}


def test_directory_for_logs_that_cannot_be_created_is_refused_before_the_start(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    refusal = pytest.raises(ClusterError, match=r"cannot keep the cluster's logs in .*/file: Not a directory")
    with refusal, cluster.Cluster(logs_dir=tmp_path / "file"):
        pass


@pytest.mark.long
def test_engine_auto_is_the_one_that_up_chooses(monkeypatch: pytest.MonkeyPatch) -> None:
    def start(directory, wanted, *_, **__):
        raise ClusterError(f"would start {wanted.engine}")

    monkeypatch.setattr(cluster, "start_cluster", start)
    chosen = choose_engine(collect_machine_facts(tries_container=True)).engine
    with pytest.raises(ClusterError, match=f"would start {chosen}"):
        cluster.Cluster(engine="auto").__enter__()


@pytest.mark.long
def test_supervisor_of_a_cluster_with_networks_runs_the_next_cluster() -> None:
    supervisors = []
    for _ in range(2):
        with cluster.Cluster(stores=1, apiservers=1, nodes=1) as small:
            assert small.record.has_networks
            supervisors.append(read_state(small.directory).supervisor)
    assert supervisors[0] == supervisors[1]
