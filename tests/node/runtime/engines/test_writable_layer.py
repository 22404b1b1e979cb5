"""What a container has written is counted, and not what its image brought."""

from pathlib import Path

import pytest

from minik8s.node.runtime.engines.oci import image_copies, overlay
from minik8s.node.runtime.engines.writable_layer import DiskUsage, directory_usage, disk_usage_of_changed_files

MIB = 1 << 20


def write(file: Path, size_bytes: int) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(bytes(size_bytes))


def test_hard_linked_file_counts_once_in_disk_usage(tmp_path):
    write(tmp_path / "a/file", MIB)
    (tmp_path / "again").hardlink_to(tmp_path / "a/file")
    (tmp_path / "link").symlink_to(Path("/"))
    assert directory_usage(tmp_path).inodes == 3
    assert directory_usage(tmp_path).size_bytes < 2 * MIB


def test_disk_usage_is_zero_without_a_start_marker_or_for_files_older_than_it(tmp_path):
    write(tmp_path / "root/old", MIB)
    assert disk_usage_of_changed_files(tmp_path / "marker", tmp_path / "root") == DiskUsage()
    (tmp_path / "marker").touch()
    assert disk_usage_of_changed_files(tmp_path / "marker", tmp_path / "root") == DiskUsage()


@pytest.mark.parametrize("is_copy", [False, True], ids=["overlay", "copy"])
def test_image_files_do_not_count_in_writable_layer_usage(tmp_path, is_copy):
    write(tmp_path / "layer/usr/big", MIB)
    home = tmp_path / "home"
    overlay.create_directories(home, [tmp_path / "layer"])
    if is_copy:
        image_copies.copy_rootfs(home)
    assert overlay.writable_layer_usage(home) == DiskUsage()
    place = home / ("rootfs" if is_copy else "upper")
    while overlay.writable_layer_usage(home).inodes < 1:  # The clock of files has steps.
        write(place / "new", 2 * MIB)
    assert overlay.writable_layer_usage(home).size_bytes >= 2 * MIB
