"""A cluster whose directory was moved or copied leaves its old place alone."""

import shutil
from pathlib import Path

import pytest

from minik8s.cluster.directory import deletion
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.directory.identity import read_cluster_uid
from minik8s.cluster.directory.kubelet_directories import claim_custom_root_directory
from minik8s.cluster.directory.relocation import adapt_to_place
from minik8s.cluster.directory.requested_settings import resolve_settings
from tests.cluster.factories import wanted


@pytest.mark.parametrize("is_copy", [False, True])
def test_settings_follow_and_only_a_copy_is_another_cluster(tmp_path: Path, is_copy: bool) -> None:
    old, new, root = tmp_path / "a", tmp_path / "b", tmp_path / "a-kubelet"
    flags = {"apiserver.audit-log-path": f"{old}/audit.log", "kubelet.root-dir": str(root)}
    cluster = resolve_settings(old, wanted(nodes=1, kubeconfig=f"{old}/kubeconfig", extra_config=flags))
    ClusterCertificates(cluster, old / "pki")
    claim_custom_root_directory(old)
    uid = read_cluster_uid(cluster, old)
    (shutil.copytree if is_copy else shutil.move)(old, new)

    adapt_to_place(new)
    moved = load_cluster(new)
    assert moved.kubeconfig == f"{new}/kubeconfig"
    assert moved.extra_config == flags | {"apiserver.audit-log-path": f"{new}/audit.log"}
    assert (read_cluster_uid(moved, new) != uid) == is_copy
    deletion.delete(new)
    assert root.exists() == is_copy
