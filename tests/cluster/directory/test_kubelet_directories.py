"""A kubelet keeps its data where manifests of CSI drivers expect it, if its user says so."""

import errno
import os
from pathlib import Path

import pytest

from minik8s.cluster.directory import deletion
from minik8s.cluster.directory.kubelet_directories import claim_custom_root_directory
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.directory.requested_settings import resolve_settings
from tests.cluster.factories import plan_of, wanted


def value(args: list[str], flag: str) -> str:
    return args[args.index(flag) + 1]


@pytest.mark.usefixtures("planned_as_root")
def test_custom_kubelet_root_dir_is_passed_to_kubelet_and_local_disk_controller(tmp_path: Path) -> None:
    settings = wanted(engine="oci", nodes=1, extra_config={"kubelet.root-dir": "/var/lib/kubelet"})
    plan = plan_of(resolve_settings(tmp_path / "a", settings), tmp_path / "a")
    assert value(plan["kubelet-node-0"], "--root-dir") == "/var/lib/kubelet"
    assert value(plan["controllers"], "--local-kubelets") == "node-0=/var/lib/kubelet"


@pytest.mark.parametrize(
    ("root", "nodes", "why"),
    [("/var/lib/kubelet", 2, "each kubelet needs a directory of its own: add --nodes 1"), ("kubelet", 1, "absolute")],
)
def test_kubelet_root_dir_must_be_absolute_and_used_by_one_node_only(
    tmp_path: Path, root: str, nodes: int, why: str
) -> None:
    with pytest.raises(ClusterError, match=why):
        resolve_settings(tmp_path / "a", wanted(nodes=nodes, extra_config={"kubelet.root-dir": root}))


def test_simulated_nodes_may_share_one_kubelet_root_dir(tmp_path: Path) -> None:
    settings = wanted(engine="fake", nodes=2, extra_config={"kubelet.root-dir": "/var/lib/kubelet"})
    assert resolve_settings(tmp_path / "a", settings).nodes == 2


def test_cluster_deletion_keeps_preexisting_files_in_the_kubelet_root_dir(tmp_path: Path) -> None:
    root, cluster = tmp_path / "kubelet", tmp_path / "a"
    settings = wanted(nodes=1, extra_config={"kubelet.root-dir": str(root)})
    resolve_settings(cluster, settings)
    claim_custom_root_directory(cluster)
    (root / "plugins/driver").mkdir(parents=True)
    (root / "config.yaml").touch()
    deletion.delete(cluster)
    assert [path.name for path in root.iterdir()] == ["config.yaml"]
    resolve_settings(cluster, settings)
    claim_custom_root_directory(cluster)
    (root / "config.yaml").unlink()
    deletion.delete(cluster)
    assert not root.exists()


def test_cluster_deletion_keeps_directories_with_the_names_of_a_kubelet_that_had_content(tmp_path: Path) -> None:
    root, cluster = tmp_path / "project", tmp_path / "a"
    (root / "images").mkdir(parents=True)
    (root / "images/photo.jpg").touch()
    resolve_settings(cluster, wanted(nodes=1, extra_config={"kubelet.root-dir": str(root)}))
    claim_custom_root_directory(cluster)
    (root / "plugins/driver").mkdir(parents=True)
    deletion.delete(cluster)
    assert sorted(root.rglob("*")) == [root / "images", root / "images/photo.jpg"]


def test_cluster_deletion_keeps_pod_directories_of_another_kubelet(tmp_path: Path) -> None:
    pod = tmp_path / "kubelet/pods/uid"
    pod.mkdir(parents=True)
    resolve_settings(tmp_path / "a", wanted(nodes=1, extra_config={"kubelet.root-dir": str(tmp_path / "kubelet")}))
    claim_custom_root_directory(tmp_path / "a")
    deletion.delete(tmp_path / "a")
    assert pod.exists()


def test_deletion_that_fails_in_the_kubelet_root_dir_continues_there(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    root, cluster, unlink = tmp_path / "kubelet", tmp_path / "a", os.unlink

    def unlink_unless_stuck(path: Path | str, *, dir_fd: int | None = None) -> None:
        if path == "stuck":
            raise OSError(errno.EIO, "Input/output error")
        unlink(path, dir_fd=dir_fd)

    resolve_settings(cluster, wanted(nodes=1, extra_config={"kubelet.root-dir": str(root)}))
    claim_custom_root_directory(cluster)
    (root / "pods/uid").mkdir(parents=True)
    (root / "pods/uid/stuck").touch()
    with monkeypatch.context() as patch:
        patch.setattr(os, "unlink", unlink_unless_stuck)
        with pytest.raises(OSError, match=r"Resolve that, then: minik8s down --name a --data-dir .* --delete"):
            deletion.delete(cluster)
    deletion.delete(cluster)
    assert (root.exists(), cluster.exists()) == (False, False)
