"""A user who is about to delete volumes is told whose they are."""

from pathlib import Path

import pytest

from minik8s.cluster.directory.volume_inventory import LocalVolume


@pytest.mark.parametrize(
    ("folder", "end"), [("host-paths-volume_data_1", "hostPath volume data"), ("host-paths-node-0", "belong to node-0")]
)
def test_folder_of_host_paths_is_named_by_its_volume_or_its_node(folder: str, end: str) -> None:
    assert str(LocalVolume(Path("volumes", folder), folder, "")).endswith(end)
