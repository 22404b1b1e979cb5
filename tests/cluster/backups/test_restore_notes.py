"""Which claims a restore names as being without data."""

from pathlib import Path

from minik8s.api.volumes.volume_matching import LOCAL_DIRECTORY, LOCAL_DISKS
from minik8s.cluster.backups.restore_notes import claims_without_data
from tests.cluster.backups.saved_clusters import volume


def test_only_bound_claims_whose_own_volumes_are_missing_are_named(tmp_path: Path) -> None:
    (tmp_path / "volumes/kept").mkdir(parents=True)
    (tmp_path / "disks/volumes/kept-disk").mkdir(parents=True)
    volumes = [
        volume("kept", LOCAL_DIRECTORY),
        volume("lost", LOCAL_DIRECTORY),
        volume("kept-disk", LOCAL_DISKS),
        volume("lost-disk", LOCAL_DISKS),
        volume("released", LOCAL_DIRECTORY, "Released"),
        volume("remote", LOCAL_DIRECTORY, node="other"),
        volume("elsewhere", "nfs.example.com"),
    ]
    assert claims_without_data(volumes, tmp_path, ["node-0"]) == ["shop/lost", "shop/lost-disk"]


def test_node_affinity_counts_instead_of_a_tie(tmp_path: Path) -> None:
    lost = volume("lost", LOCAL_DIRECTORY, node="node-0")
    lost["metadata"]["annotations"]["minik8s.io/node"] = "node-1"
    assert claims_without_data([lost], tmp_path, ["node-1"]) == []
