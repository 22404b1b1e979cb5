"""Which file gets the context of a cluster."""

import subprocess

import pytest
from click.testing import CliRunner

from minik8s.cli.main import main
from minik8s.client.blocking.kubeconfig import KubeconfigError
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.kubeconfig_files import check_context_can_be_selected, kubeconfig_path
from minik8s.cluster.directory.record_files import ClusterError
from tests.helpers.root import needs_sys_admin


@needs_sys_admin
def test_kubeconfig_that_is_mounted_as_a_file_is_left_alone(tmp_path):
    file = tmp_path / "config"
    file.touch()
    cluster = Cluster(name="a", stores=1, apiservers=1, nodes=0, network=4, ports={}, kubeconfig=str(file))
    assert kubeconfig_path(cluster, tmp_path / "a") == file
    subprocess.run(["mount", "-n", "--bind", file, file], check=True)
    try:
        assert kubeconfig_path(cluster, tmp_path / "a") == tmp_path / "a/kubeconfig"
    finally:
        subprocess.run(["umount", "-n", file], check=True)


@pytest.mark.parametrize("line", ["up", "up --kubeconfig config", "restore config"])
def test_start_with_a_read_only_kubeconfig_is_refused_before_anything_is_created(tmp_path, monkeypatch, line):
    (tmp_path / "config").write_text("current-context: production")
    (tmp_path / "config").chmod(0o400)
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    monkeypatch.chdir(tmp_path)
    done = CliRunner().invoke(main, [*line.split(), "--data-dir", "data"])
    assert done.exit_code == 1
    assert "config is read-only or a mounted file, so kubectl would stay" in done.output
    assert not (tmp_path / "data").exists()


def test_start_is_refused_if_the_kubeconfig_that_the_cluster_was_given_has_become_read_only(tmp_path, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "writable"))
    file = tmp_path / "config"
    file.touch(0o400)
    cluster = Cluster(name="a", stores=1, apiservers=1, nodes=0, network=4, ports={}, kubeconfig=str(file))
    with pytest.raises(ClusterError, match="config is read-only"):
        check_context_can_be_selected("", cluster)


def test_file_that_is_no_kubeconfig_is_refused_before_a_start(tmp_path):
    (tmp_path / "kind.yaml").write_text("kind: Cluster")
    with pytest.raises(KubeconfigError, match="is not a kubeconfig"):
        check_context_can_be_selected(str(tmp_path / "kind.yaml"), None)
