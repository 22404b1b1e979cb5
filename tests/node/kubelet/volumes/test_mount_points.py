"""Only the files of a mount point itself are moved, never those of a volume."""

import errno

import pytest

from minik8s.kit.linux import kernel
from minik8s.node.kubelet.volumes import mount_points

pytestmark = pytest.mark.skipif(not kernel.may_mount(), reason="needs root, to mount")


@pytest.fixture
def places(tmp_path):
    """A volume with the file `rows`, and an empty mount point below the kubelet's root `tmp_path`."""
    volume = tmp_path / "volume"
    target = tmp_path / "pods/uid/mount"
    volume.mkdir()
    target.mkdir(parents=True)
    (volume / "rows").write_text("of the volume")
    yield volume, target
    kernel.unmount_below(tmp_path)


def test_a_volume_that_an_earlier_call_mounts_meanwhile_keeps_its_files(tmp_path, places, monkeypatch):
    volume, target = places
    is_mount_point = mount_points.is_mount_point

    def answer_and_then_mount(path):
        if not (answer := is_mount_point(path)):
            kernel.mount(volume, target, flags=kernel.MS_BIND)
        return answer

    monkeypatch.setattr(mount_points, "is_mount_point", answer_and_then_mount)
    kept = mount_points.keep_covered_files(tmp_path, target, "pv")
    assert ([file.name for file in volume.iterdir()], kept) == (["rows"], None)


def test_a_mount_within_the_mount_point_keeps_its_files_and_is_not_copied(tmp_path, places):
    volume, target = places
    (target / "inner").mkdir()
    kernel.mount(volume, target / "inner", flags=kernel.MS_BIND)
    with pytest.raises(OSError, match=f"Errno {errno.EBUSY}"):
        mount_points.keep_covered_files(tmp_path, target, "pv")
    assert [file.name for file in volume.iterdir()] == ["rows"]
    assert not list((tmp_path / mount_points.RECOVERED).iterdir())


def test_files_are_kept_if_the_pods_have_a_file_system_of_their_own(tmp_path, places):
    _, target = places
    kernel.mount("tmpfs", tmp_path / "pods", "tmpfs")
    target.mkdir(parents=True)
    (target / "rows").write_text("covered")
    kept = mount_points.keep_covered_files(tmp_path, target, "pv")
    assert (kept / "rows").read_text() == "covered"
    assert not list(target.iterdir())
