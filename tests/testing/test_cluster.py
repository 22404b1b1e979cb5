"""A cluster for tests as an object."""

import subprocess
import warnings
from pathlib import Path

import pytest

from minik8s.cluster.directory.cluster import ClusterError
from minik8s.cluster.directory.requested_settings import resolve_settings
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
