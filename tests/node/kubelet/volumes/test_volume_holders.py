"""A kubelet finds the pods of its machine that have the same files, for each type of volume."""

from pathlib import Path

import pytest

from minik8s.node.kubelet.volumes import csi_paths
from minik8s.node.kubelet.volumes.claim_volumes import claim_link
from minik8s.node.kubelet.volumes.volume_holders import announcing_start, find_volume_users


def pod_with_link(cluster: Path, node: int, files: str) -> Path:
    """Returns the directory of a pod. `files` is a path of the machine, or the name of a volume of a CSI driver."""
    home = cluster / f"kubelet-node-{node}/pods/pod-{node}"
    claim_link(home, "v").parent.mkdir(parents=True)
    claim_link(home, "v").symlink_to(files if files.startswith("/") else csi_paths.mount_path(home, files))
    return home


@pytest.mark.parametrize(
    ("own", "other", "is_found"),
    [
        ("/a", "/a", True),
        ("/a", "/a/b", True),
        ("/a/b", "/a", True),
        ("/a", "/ab", False),
        ("disk", "disk", True),
        ("disk", "other", False),
    ],
)
def test_pod_of_another_node_is_found_if_it_has_the_same_files(tmp_path, own, other, is_found):
    pod_with_link(tmp_path, 1, other)
    users = find_volume_users(pod_with_link(tmp_path, 0, own), ["v"])
    assert [(user.node, user.uid) for user in users] == [("node-1", "pod-1")] * is_found


def test_pod_counts_as_starting_only_while_its_kubelet_announces_that(tmp_path):
    own, other = (pod_with_link(tmp_path, node, "/a") for node in range(2))
    with announcing_start(other):
        assert find_volume_users(own, ["v"])[0].is_starting
    assert not find_volume_users(own, ["v"])[0].is_starting
