"""The files of a pod go with it, whatever it has made of them."""

from minik8s.kit.linux.tree_usage import stat_tree
from minik8s.node.kubelet.pods.pod_directories import delete_directories
from tests.helpers.deep_trees import make_deep_tree


def test_deep_tree_in_a_volume_is_measured_and_deleted(tmp_path):
    home = tmp_path / "pods/u1"
    make_deep_tree(home / "volumes/v", 2500, b"12345")
    try:
        assert [entry.status.st_size for entry in stat_tree(home) if entry.name == "file"] == [5]
    finally:
        delete_directories(home, None)
    assert not home.exists()
