"""Disks whose making was cut short."""

import os
import subprocess

import pytest

from minik8s.kit.linux import kernel
from minik8s.node.disks import loop_devices


def test_first_mount_of_a_preformatted_disk_sets_mode_0777_and_later_mounts_keep_the_mode(tmp_path):
    if why := loop_devices.why_loop_mounts_unsupported(tmp_path):
        pytest.skip(why)
    disk, place = tmp_path / "disk", tmp_path / "place"
    disk.touch()
    os.truncate(disk, 16 << 20)
    place.mkdir()
    subprocess.run(["mkfs.ext4", "-q", str(disk)], check=True)
    modes = []
    for _ in range(2):
        try:
            loop_devices.mount(loop_devices.attach(disk), place)
            modes.append(place.stat().st_mode & 0o777)
            place.chmod(0o750)  # as its owner wants it, from then on
        finally:
            kernel.unmount(place, is_patient=False)
    assert modes == [0o777, 0o750]
