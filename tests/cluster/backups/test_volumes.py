"""Volumes come back as they were; nothing else is written."""

import io
import os
import subprocess
import tarfile

import pytest

from minik8s.cluster.backups import volumes
from minik8s.cluster.backups.tar_process import VolumesError
from minik8s.kit.linux.file_trees import delete_tree_or_raise


@pytest.mark.long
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


def test_files_are_read_only_after_the_first_piece(tmp_path):
    (tmp_path / "volumes/pvc-1").mkdir(parents=True)
    pieces = volumes.stream_volume_archive(tmp_path / "volumes")
    assert next(pieces) == b""
    (tmp_path / "volumes/pvc-1/late").write_text("row")
    assert (restored(tmp_path, pieces) / "pvc-1/late").read_text() == "row"


def restored(tmp_path, pieces=None):
    pieces = pieces or volumes.stream_volume_archive(tmp_path / "volumes")
    volumes.restore_volumes(io.BytesIO(b"".join(pieces)), tmp_path / "restored")
    return tmp_path / "restored"


@pytest.mark.long
def test_links_to_moved_volumes_are_followed_and_links_within_a_volume_are_not(tmp_path):
    for place in ("large/pvc-1", "larger/data"):
        (tmp_path / place).mkdir(parents=True)
        (tmp_path / place / "rows").write_text(place)
    (tmp_path / "volumes").symlink_to("large")
    (tmp_path / "large/pvc-2").symlink_to(tmp_path / "larger/data")
    (tmp_path / "large/pvc-1/other").symlink_to(tmp_path / "larger/data")
    root = restored(tmp_path)
    assert [(root / name / "rows").read_text() for name in ("pvc-1", "pvc-2")] == ["large/pvc-1", "larger/data"]
    assert [(root / name).is_symlink() for name in ("pvc-2", "pvc-1/other")] == [False, True]


@pytest.mark.long
def test_extended_attributes_come_back(tmp_path):
    one = tmp_path / "volumes/pvc-1"
    one.mkdir(parents=True)
    (one / "sparse").touch()
    os.truncate(one / "sparse", 1 << 20)
    (one / "plain").write_text("x")
    attributes = {"user.binary": b"\0\xff\n", "user.a=b%3D": b"text", "user.empty": b""}
    for place in (one, one / "sparse", one / "plain"):
        for name, value in attributes.items():
            os.setxattr(place, name, value)
    (one / "plain").chmod(0o400)
    two = restored(tmp_path) / "pvc-1"
    for place in (two, two / "sparse", two / "plain"):
        assert {
            name: os.getxattr(place, name) for name in os.listxattr(place) if name.startswith("user.")
        } == attributes


def test_a_refused_attribute_is_reported_and_the_file_is_restored(tmp_path, capsys):
    file = entry("file")
    file.pax_headers = {"SCHILY.xattr.unknown.name": "x"}
    volumes.restore_volumes(packed(file), tmp_path / "restored")
    assert (tmp_path / "restored/file").exists()
    assert "warning: not all extended attributes were restored, such as 'unknown.name'" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("directory", "marked"),
    [
        ("pvc-1/db", ["pvc-1"]),
        ("host-paths-node-0/srv/app/db", ["host-paths-node-0/srv/app", "host-paths-node-0/srv/app/db"]),
    ],
)
def test_a_file_whose_owner_the_machine_lacks_keeps_mode_and_time_and_waits_for_its_writer(tmp_path, directory, marked):
    file = entry(f"{directory}/run")
    file.uid, file.mode, file.mtime = 2**40, 0o6750, 5
    file.pax_headers = {"SCHILY.xattr.user.a": "b"}
    volumes.restore_volumes(packed(file, entry("pvc-2/of-root"), entry("host-paths-node-0/srv/site/page")), tmp_path)
    status = (tmp_path / file.name).stat()
    assert (status.st_mode & 0o7777, status.st_mtime, os.getxattr(tmp_path / file.name, "user.a")) == (0o750, 5, b"b")
    with_mark = [path for path in sorted(tmp_path.glob("**")) if "user.minik8s.single-id" in os.listxattr(path)]
    assert with_mark == [tmp_path / name for name in marked]


def test_an_empty_directory_whose_owner_the_machine_lacks_waits_for_its_writer(tmp_path):
    directory = entry("host-paths-node-0/srv/db", tarfile.DIRTYPE)
    directory.uid = 2**40
    volumes.restore_volumes(packed(directory), tmp_path)
    assert "user.minik8s.single-id" in os.listxattr(tmp_path / directory.name)


@pytest.mark.long
@pytest.mark.parametrize("later", ["pvc-1/z", "pvc-2"])
def test_a_file_with_the_inode_number_of_a_saved_one_keeps_its_own_content(tmp_path, later):
    first, second = tmp_path / "volumes/pvc-1", tmp_path / "volumes" / later
    for place in (first, second):
        place.mkdir(parents=True)
    (first / "a").write_text("old")
    (first / "b").hardlink_to(first / "a")
    (first / "large").write_bytes(b"x" * (8 << 20))
    pieces = volumes.stream_volume_archive(tmp_path / "volumes")
    start = next(filter(None, pieces))  # The process has read `a` and `b`, and waits within `large`.
    for old, new in (("a", "c"), ("b", "d")):  # A rename gives the number to another name on every file system.
        (first / old).rename(second / new)
    (second / "c").write_text("new")
    root = restored(tmp_path, [start, *pieces])
    assert [(root / place).read_text() for place in ("pvc-1/a", f"{later}/c", f"{later}/d")] == ["old", "new", "new"]


@pytest.mark.long
def test_a_deep_tree_is_saved_and_one_that_could_not_be_restored_is_refused(tmp_path):
    one = tmp_path / "volumes/pvc-1"
    one.mkdir(parents=True)
    try:
        subprocess.run(["mkdir", "-p", "d/" * 1100], cwd=one, check=True)
        archive = io.BytesIO(b"".join(volumes.stream_volume_archive(tmp_path / "volumes")))
        with tarfile.open(fileobj=archive) as saved:
            assert len(saved.getnames()) == 1101
        subprocess.run(["mkdir", "-p", f"{'c' * 200}/" * 19], cwd=one, check=True)
        with pytest.raises(VolumesError, match="could not be restored") as raised:
            list(volumes.stream_volume_archive(tmp_path / "volumes"))
        assert raised.value.path.is_relative_to(one)
    finally:
        delete_tree_or_raise(one)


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
        ([entry("link", tarfile.SYMTYPE, "../outside"), entry("link")], "outside"),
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


@pytest.mark.long
def test_volumes_are_restored_to_an_empty_place_that_the_user_has_prepared(tmp_path):
    (tmp_path / "volumes/pvc-1").mkdir(parents=True)
    (tmp_path / "large").mkdir()
    (tmp_path / "restored").symlink_to("large")
    restored(tmp_path)
    assert (tmp_path / "large/pvc-1").is_dir()


def test_volumes_of_an_archive_are_listed_without_reading_their_files(tmp_path):
    for name in ("pvc-1", "pvc-2"):
        (tmp_path / name).mkdir()
        for number in range(200):
            (tmp_path / name / str(number)).write_text("row")
    archive = io.BytesIO(b"".join(volumes.stream_volume_archive(tmp_path)))
    assert sorted(map(str, volumes.saved_paths(archive))) == ["pvc-1", "pvc-2"]
    assert archive.tell() < len(archive.getvalue()) / 4


def test_lost_and_found_of_a_partition_is_no_volume(tmp_path):
    for name in ("lost+found", "pvc-1"):
        (tmp_path / name).mkdir()
    archive = io.BytesIO(b"".join(volumes.stream_volume_archive(tmp_path)))
    assert [path.name for path in volumes.saved_paths(archive)] == ["pvc-1"]
