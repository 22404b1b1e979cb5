"""Volumes come back as they were; nothing else is written."""

import io
import os
import tarfile

import pytest

from minik8s.cluster.backups import volumes
from minik8s.cluster.backups.volumes import VolumesError


def test_files_come_back_with_their_modes_links_and_times(tmp_path):
    one = tmp_path / "volumes/pvc-1"
    (one / "empty").mkdir(parents=True)
    one.chmod(0o777)
    (one / "data").write_bytes(b"x" * 100_000)
    (one / "data").chmod(0o640)
    os.utime(one / "data", (5, 5))
    (one / "link").symlink_to("/etc/passwd")
    (one / "same").hardlink_to(one / "data")
    volumes.restore_volumes(
        io.BytesIO(b"".join(volumes.stream_volume_archive(tmp_path / "volumes"))), tmp_path / "restored"
    )
    two = tmp_path / "restored/pvc-1"
    assert sorted(path.name for path in two.iterdir()) == ["data", "empty", "link", "same"]
    assert (two.stat().st_mode & 0o7777, (two / "data").stat().st_mode & 0o7777) == (0o777, 0o640)
    assert (two / "data").read_bytes() == b"x" * 100_000
    assert ((two / "data").stat().st_mtime, (two / "data").stat().st_nlink) == (5, 2)
    assert str((two / "link").readlink()) == "/etc/passwd"


def packed(*entries):
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w") as archive:
        for each in entries:
            archive.addfile(each)
    file.seek(0)
    return file


def entry(name: str, type_: bytes = tarfile.REGTYPE, link: str = "") -> tarfile.TarInfo:
    found = tarfile.TarInfo(name)
    found.type, found.linkname = type_, link
    return found


@pytest.mark.parametrize(
    ("entries", "why"),
    [
        ([entry("../outside")], "outside"),
        ([entry("a/../..", tarfile.DIRTYPE)], "outside"),
        ([entry("/outside")], "outside"),
        ([entry("link", tarfile.SYMTYPE, ".."), entry("link/outside")], "outside"),
        ([entry("same", tarfile.LNKTYPE, "../outside")], "outside"),
    ],
)
def test_restore_writes_nothing_outside_the_volume(tmp_path, entries, why):
    with pytest.raises(VolumesError, match=why):
        volumes.restore_volumes(packed(*entries), tmp_path / "restored")
    assert [path.name for path in tmp_path.iterdir()] == ["restored"]


def test_device_files_are_skipped_and_all_others_are_restored(tmp_path):
    device = entry("tty", tarfile.CHRTYPE)
    device.devmajor = 5
    kinds = [entry("disk", tarfile.BLKTYPE), device, entry("gone", tarfile.CHRTYPE), entry("pipe", tarfile.FIFOTYPE)]
    volumes.restore_volumes(packed(*kinds, entry("file")), tmp_path / "restored")
    assert {path.name for path in (tmp_path / "restored").iterdir()} == {"gone", "pipe", "file"}
