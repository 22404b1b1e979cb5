"""Dumps as folders and archives: whole, damaged, and made to do harm."""

import gzip
import os
import random
import tarfile
import zipfile
from pathlib import Path

import pytest

from minik8s.tools.cluster_copy.errors import CopyError
from minik8s.tools.cluster_copy.sources.dumps import is_dump, read_dump
from minik8s.tools.cluster_copy.sources.limits import SourceLimits
from tests.tools.cluster_copy.sources.small_dumps import (
    as_json,
    as_yaml,
    dumped_node,
    dumped_pod,
    kubectl_list,
    names_in,
    write_dump,
    write_file,
)

NODES, PODS = as_yaml(kubectl_list([dumped_node()])), as_json(kubectl_list([dumped_pod("web")]))
FILES = {"a/nodes.yaml": NODES, "a/pods.txt": PODS}
every_packing = pytest.mark.parametrize("name", ["d", "d.tar", "d.tar.gz", "d.tar.xz", "d.tar.bz2", "d.zip"])


@every_packing
def test_objects_are_read_and_logs_are_not(name: str, tmp_path: Path) -> None:
    log = as_json(dumped_pod("from-a-log")) * 100
    others = {"a/web.log": log, "a/web/logs.txt": log, "a/README": "hello: [", "__MACOSX/a/._nodes.yaml": b"\0\5"}
    path = write_dump(tmp_path / name, FILES | others)
    contents = read_dump(path, SourceLimits(size_bytes_max=len(log)))
    assert (names_in(contents), contents.skipped) == (["Node/n1", "Pod/web"], ())
    assert is_dump(path)


@every_packing
def test_too_many_files_are_refused(name: str, tmp_path: Path) -> None:
    with pytest.raises(CopyError, match="limit of 1 files"):
        read_dump(write_dump(tmp_path / name, FILES), SourceLimits(files_max=1))


@pytest.mark.parametrize("name", ["d.tar", "d.tar.gz", "d.tar.xz"])
def test_archive_that_is_cut_off_gives_the_files_before(name: str, tmp_path: Path) -> None:
    files = {"nodes.yaml": NODES, "big.log": random.Random(1).randbytes(200_000), "pods.json": PODS}
    path = write_dump(tmp_path / name, files)
    os.truncate(path, 100_000)
    contents = read_dump(path)
    assert names_in(contents) == ["Node/n1"]
    assert contents.skipped == ((name, "the archive is cut off or damaged, and files after that place are missing"),)
    assert not contents.complete_kinds


def test_tar_archive_that_is_cut_off_between_files_is_noticed(tmp_path: Path) -> None:
    path = write_dump(tmp_path / "d.tar", FILES)
    os.truncate(path, path.read_bytes().index(b"a/pods.txt"))
    assert "cut off" in read_dump(path).skipped[0].reason


def test_compressed_file_that_is_cut_off_gives_the_objects_before(tmp_path: Path) -> None:
    packed = gzip.compress(as_yaml(kubectl_list(dumped_pod(f"web-{number}") for number in range(300))).encode())
    contents = read_dump(write_file(tmp_path / "pods.yaml.gz", packed[: len(packed) // 2]))
    assert 0 < len(contents.objects) < 300
    assert all("cut off" in each.reason for each in contents.skipped)


def test_archive_writes_nothing_and_its_links_are_not_followed(tmp_path: Path) -> None:
    outside = write_file(tmp_path / "outside.json", PODS)
    path = write_dump(tmp_path / "d.tar", {"../up.yaml": NODES, f"{tmp_path}/absolute.yaml": NODES})
    with tarfile.open(path, "a") as archive:
        for link_type in (tarfile.SYMTYPE, tarfile.LNKTYPE):
            link = tarfile.TarInfo("pods.json")
            link.type, link.linkname = link_type, str(outside)
            archive.addfile(link)
    assert names_in(read_dump(path)) == ["Node/n1"]
    assert set(tmp_path.iterdir()) == {outside, path}


def test_links_out_of_a_folder_and_pipes_in_it_are_not_read(tmp_path: Path) -> None:
    outside = write_file(tmp_path / "outside/pods.json", PODS)
    folder = write_dump(tmp_path / "d", {"nodes.yaml": NODES})
    (folder / "pods.json").symlink_to(outside)
    (folder / "more").symlink_to(outside.parent)
    (folder / "loop.yaml").symlink_to("loop.yaml")
    os.mkfifo(folder / "pipe.yaml")
    contents = read_dump(folder)
    assert names_in(contents) == ["Node/n1"]
    assert sorted(each.place for each in contents.skipped) == ["d/loop.yaml", "d/more", "d/pods.json"]


def test_dump_is_read_from_a_pipe() -> None:
    reading, writing = os.pipe()
    os.write(writing, NODES.encode())
    os.close(writing)
    with open(reading):  # noqa: PTH123
        assert names_in(read_dump(Path(f"/dev/fd/{reading}"))) == ["Node/n1"]


def test_archive_within_a_dump_is_named(tmp_path: Path) -> None:
    with pytest.raises(CopyError, match=r"bundle\.tar\.gz: an archive within a dump is not opened"):
        read_dump(write_dump(tmp_path / "ticket.zip", {"bundle.tar.gz": b""}))


def test_tar_bomb_is_refused_by_its_header(tmp_path: Path) -> None:
    member = tarfile.TarInfo("zeros.log")
    member.size = 4 * 1024**3
    path = write_file(tmp_path / "d.tar.gz", gzip.compress(member.tobuf() + bytes(4096)))
    assert is_dump(path)
    with pytest.raises(CopyError, match="200 times its size"):
        read_dump(path)


def test_tar_header_of_any_size_is_not_read_into_memory(tmp_path: Path) -> None:
    member = tarfile.TarInfo("name")
    member.type, member.size = tarfile.GNUTYPE_LONGNAME, 1024**4
    with pytest.raises(CopyError, match="cut off or damaged"):
        read_dump(write_file(tmp_path / "d.tar", member.tobuf(tarfile.GNU_FORMAT)))


@pytest.mark.parametrize("name", ["d.zip", "d.tar.xz", "d.gz"])
def test_archive_that_unpacks_to_too_much_is_refused(name: str, tmp_path: Path) -> None:
    zeros = bytes(3 * 1024**2)
    path = tmp_path / name
    write_file(path, gzip.compress(zeros)) if name == "d.gz" else write_dump(path, {"a.log": zeros})
    with pytest.raises(CopyError, match="unpacks to more than the limit of 2 MiB"):
        read_dump(path, SourceLimits(unpacked_bytes_max=2 * 1024**2))


def test_zip_member_that_is_larger_than_it_claims_is_skipped(tmp_path: Path) -> None:
    with zipfile.ZipFile(tmp_path / "d.zip", "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("a\\nodes.yaml", NODES)
        archive.writestr("a\\pods.json", PODS + " " * 100_000)
        archive.infolist()[1].file_size = 10
    contents = read_dump(tmp_path / "d.zip")
    assert names_in(contents) == ["Node/n1"]
    assert contents.skipped == (("a/pods.json", "the file is cut off, damaged or encrypted"),)
