"""The runtime tells which VOLUMEs of its image a container has written to."""

import os
from unittest.mock import Mock

import pytest

from minik8s.node.runtime.engines.oci.declared_volumes import create_volume_mounts, written_volumes
from minik8s.wire.cri.api_pb2 import Mount

MOUNTS = [Mount(container_path="/claim"), Mount(container_path="/data/inner")]


@pytest.mark.parametrize(
    ("content", "time_s", "is_written"),
    [("rows", None, True), ("", None, False), ("of the image", 1, False), ("of the image", 2**32, False)],
    ids=["new file", "mount point", "old file of the image", "file of the image from the future"],
)
def test_only_a_file_of_the_container_counts(tmp_path, content, time_s, is_written):
    data, _unused = create_volume_mounts(tmp_path, ["/data", "/unused", "/claim"], MOUNTS)
    file = tmp_path / data.host_path / "base/file"
    file.parent.mkdir()
    file.write_text(content)
    if time_s:
        os.utime(file, (time_s, time_s))
    assert written_volumes(tmp_path, MOUNTS) == ["/data"] * is_written


@pytest.mark.parametrize(("time_s", "written"), [(None, ["/private"]), (1, [])], ids=["changed", "as in the image"])
def test_private_directory_counts_if_it_has_changed_and_no_mount_point_explains_that(
    tmp_path, monkeypatch, time_s, written
):
    for mount in create_volume_mounts(tmp_path, ["/data", "/private"], MOUNTS):
        os.utime(mount.host_path, time_s and (time_s, time_s))
    with monkeypatch.context() as without_root:
        without_root.setattr(os, "scandir", Mock(side_effect=PermissionError))
        assert written_volumes(tmp_path, MOUNTS) == written


def test_link_is_neither_followed_nor_counted_and_a_container_without_volumes_has_written_none(tmp_path):
    assert written_volumes(tmp_path, []) == []
    (data,) = create_volume_mounts(tmp_path, ["/data"], [])
    (tmp_path / "outside").write_text("rows")
    (tmp_path / data.host_path / "link").symlink_to(tmp_path / "outside")
    assert written_volumes(tmp_path, []) == []
