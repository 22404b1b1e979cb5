"""The paths of CSI volumes follow the kubelet's directory."""

import shutil
from pathlib import Path

from minik8s.node.kubelet.volumes import csi_paths


def test_block_device_of_a_copy_is_not_that_of_the_original(tmp_path: Path) -> None:
    original, copy = tmp_path / "original", tmp_path / "copy"
    use = csi_paths.PodVolumeUseRecord("pod-1", "data", "driver", "disk-1", is_block=True)
    csi_paths.write_volume_use_record(original, use)
    shutil.copytree(original, copy, symlinks=True)
    csi_paths.write_volume_use_record(copy, use)
    assert csi_paths.device_path(copy / "pods/pod-1", "data").readlink() == csi_paths.target_path(copy, use)
