"""Files with holes keep them in a tar, which any program for such files reads."""

import io
import os
import shutil
import subprocess
import tarfile

import pytest

from minik8s.cluster.backups import sparse_tar, volumes

MIB = 1 << 20
LAYOUTS = {
    "between": ([(0, MIB), (8 * MIB, 5)], 16 * MIB),
    "at the end": ([(3 * MIB, MIB)], 4 * MIB),
    "nothing else": ([], 10 << 40),
    "many": ([(number * MIB, 1) for number in range(200)], 200 * MIB + 7),
}


@pytest.fixture
def root(tmp_path):
    """With a file for each layout."""
    place = tmp_path / "volumes"
    place.mkdir()
    for name, (data, size) in LAYOUTS.items():
        with (place / name).open("wb") as file:
            for offset, count in data:
                os.pwrite(file.fileno(), b"x" * count, offset)
            file.truncate(size)
    (place / "full").write_bytes(b"y" * 100_000)
    return place


def same(one, other):
    """Whether both have the same data at the same places, and holes elsewhere."""
    with one.open("rb") as a, other.open("rb") as b:
        size = one.stat().st_size
        found = sparse_tar.data_extents(a, size)
        return (
            size == other.stat().st_size
            and found == sparse_tar.data_extents(b, size)
            and all(os.pread(a.fileno(), count, at) == os.pread(b.fileno(), count, at) for at, count in found)
        )


@pytest.mark.long
def test_holes_take_no_space_and_are_restored_as_holes(root, tmp_path):
    packed = b"".join(volumes.stream_volume_archive(root))
    assert len(packed) < 5 * MIB
    volumes.restore_volumes(io.BytesIO(packed), tmp_path / "restored")
    assert [name for name in [*LAYOUTS, "full"] if not same(root / name, tmp_path / "restored" / name)] == []


@pytest.mark.skipif(not shutil.which("tar"), reason="needs GNU tar")
def test_other_tar_readers_can_read_the_archive(root, tmp_path):
    subprocess.run(["tar", "-x", "-C", str(tmp_path)], input=b"".join(volumes.stream_volume_archive(root)), check=True)
    assert [name for name in [*LAYOUTS, "full"] if not same(root / name, tmp_path / name)] == []


def test_very_large_file_sizes_are_supported():
    about = sparse_tar.SparseFile("disk")
    about.whole_bytes, about.size = 1 << 45, 1 << 44
    headers = about.tobuf(tarfile.PAX_FORMAT)
    read = tarfile.TarInfo.frombuf(headers[-512:], "utf-8", "strict")
    assert (read.name, read.size, b"size=%d\n" % (1 << 44) in headers) == ("disk", 1 << 44, False)
