"""Unpacking, as root and not: what differs is named in the tests. scripts/test runs as whoever called it."""

import contextlib
import gzip
import io
import os
import stat
import tarfile
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from minik8s.kit.linux.kernel import may_mount
from minik8s.node.runtime.errors import CriCallError
from minik8s.node.runtime.images.limits import LIMITS, ImageLimits
from tests.node.runtime.images.tars import digest, directory, entry, hard_link, link, tar, unpack_layer

IS_ROOT = os.geteuid() == 0


def is_whiteout(path: Path) -> bool:
    looks = path.lstat()
    return stat.S_ISCHR(looks.st_mode) and looks.st_rdev == 0


def is_opaque(path: Path) -> bool:
    attribute = f"{'trusted' if IS_ROOT and may_mount() else 'user'}.overlay.opaque"
    return attribute in os.listxattr(path)


def test_files_keep_content_modes_owners_times_and_links(tmp_path):
    root = unpack_layer(
        tar(
            directory("etc", 0o750),
            entry("etc/a", b"A", mode=0o4755, uid=7, gid=8, mtime=1000),
            hard_link("etc/b", "etc/a"),
            link("etc/c", "/etc/a"),
            link("etc/d", "."),
            hard_link("etc/e", "etc/d"),
            entry("etc/pipe", kind=tarfile.FIFOTYPE),
        ),
        tmp_path / "l",
    )
    looks = (root / "etc/a").stat()
    assert (root / "etc/b").read_bytes() == b"A"
    assert looks.st_nlink == 2
    assert stat.S_IMODE(looks.st_mode) == 0o4755
    assert looks.st_mtime == 1000
    assert (looks.st_uid, looks.st_gid) == ((7, 8) if IS_ROOT else (os.geteuid(), os.getegid()))
    assert str((root / "etc/c").readlink()) == "/etc/a"
    assert (root / "etc/e").is_symlink()
    assert stat.S_ISFIFO((root / "etc/pipe").stat().st_mode)
    assert stat.S_IMODE((root / "etc").stat().st_mode) == 0o750
    assert stat.S_IMODE(root.stat().st_mode) == 0o755


def test_files_are_unpacked_into_read_only_directories(tmp_path):
    root = unpack_layer(tar(directory("a", 0o555), directory("a/b", 0), entry("a/b/c", b"1")), tmp_path / "l")
    assert (root / "a/b/c").read_bytes() == b"1"


def test_xattrs_are_preserved_except_overlayfs_xattrs(tmp_path):
    headers = {
        "SCHILY.xattr.user.note": "a\udcff",
        "SCHILY.xattr.user.overlay.redirect": "/etc",
        "SCHILY.xattr.trusted.overlay.redirect": "/etc",
    }
    root = unpack_layer(tar(entry("a", b"1", pax_headers=headers)), tmp_path / "l")
    assert os.listxattr(root / "a") == ["user.note"]
    assert os.getxattr(root / "a", "user.note") == b"a\xff"


def test_oci_whiteouts_are_converted_to_overlayfs_whiteouts(tmp_path):
    root = unpack_layer(
        tar(
            directory("a"),
            entry("a/.wh.gone"),
            directory("b"),
            entry("b/.wh..wh..opq"),
            entry("b/new"),
            entry(".wh..wh.plnk"),
            # Of a directory that was deleted and made again, nothing from below may be seen: in either order.
            entry(".wh.c"),
            directory("c"),
            directory("d"),
            entry(".wh.d"),
            entry(".wh.e"),
            entry("e/f"),
            entry("g", b"stays"),
            entry(".wh.g"),
        ),
        tmp_path / "l",
    )
    assert is_whiteout(root / "a/gone")
    assert [name for name in "abcde" if is_opaque(root / name)] == ["b", "c", "d", "e"]
    assert (root / "g").read_bytes() == b"stays"
    assert sorted(path.name for path in root.iterdir()) == list("abcdeg")


def test_implicit_parent_directories_inherit_their_mode_from_lower_layers(tmp_path):
    lowest = unpack_layer(tar(directory("."), directory("tmp", 0o1777), directory("x", 0o700)), tmp_path / "1")
    middle = unpack_layer(tar(directory("x", 0o711)), tmp_path / "2", lowest)
    top = unpack_layer(tar(entry("tmp/a"), entry("x/y/z")), tmp_path / "3", middle, lowest)
    modes = {name: stat.S_IMODE((top / name).stat().st_mode) for name in ("tmp", "x", "x/y")}
    assert modes == {"tmp": 0o1777, "x": 0o711, "x/y": 0o755}


def test_symlinks_in_a_layer_resolve_inside_the_layer_directory(tmp_path):
    outside = tmp_path / "outside"
    outside.mkdir()
    root = unpack_layer(
        tar(
            link("lib", "usr/lib"),
            entry("lib/a", b"1"),
            link("out", str(outside)),
            entry("out/b", b"2"),
            link("up", "../../../.."),
            entry("up/c", b"3"),
        ),
        tmp_path / "l",
    )
    assert (root / "usr/lib/a").read_bytes() == b"1"
    assert (root / str(outside).lstrip("/") / "b").read_bytes() == b"2"
    assert (root / "c").read_bytes() == b"3"
    assert list(outside.iterdir()) == []


def test_paths_above_the_root_resolve_to_the_root(tmp_path):
    root = unpack_layer(
        tar(
            entry("../../a", b"1"),
            entry("/b/../c", b"2"),
            directory(".."),
            directory("d"),
            hard_link("d/e", "../d/../a"),
            entry("d/../../.wh.f"),
        ),
        tmp_path / "l",
    )
    assert (root / "d/e").read_bytes() == b"1"
    assert is_whiteout(root / "f")
    assert sorted(path.name for path in root.iterdir()) == ["a", "c", "d", "f"]


@pytest.mark.parametrize("mtime", [-5, 2**33, 2**70, 1.5])
def test_out_of_range_mtimes_are_set_to_the_epoch(tmp_path, mtime):
    root = unpack_layer(tar(entry("a", mtime=mtime)), tmp_path / "l")
    assert (root / "a").stat().st_mtime == (mtime if 0 <= mtime < 2**33 + 1 else 0)


@pytest.mark.skipif(not IS_ROOT, reason="giving files away needs root")
def test_file_owners_are_preserved_or_remapped_by_the_id_mapping(tmp_path):
    packed = tar(entry("a", uid=7, gid=8), entry("b", uid=2**31 + 5, gid=-2), entry("c", uid=-1))

    def owners(root: Path) -> dict[str, tuple[int, int]]:
        return {path.name: (path.stat().st_uid, path.stat().st_gid) for path in root.iterdir()}

    assert owners(unpack_layer(packed, tmp_path / "1")) == {"a": (7, 8), "b": (2**31 + 5, 2**32 - 2), "c": (0, 0)}
    mapped = unpack_layer(packed, tmp_path / "2", owners=lambda uid, gid: (uid + 100_000, gid) if uid < 9 else None)
    assert owners(mapped) == {"a": (100_007, 8), "b": (0, 0), "c": (0, 0)}


def test_directory_replaced_by_a_symlink_does_not_chmod_the_symlink_target(tmp_path):
    outside = tmp_path / "outside"
    (outside / "b").mkdir(parents=True, mode=0o700)
    unpack_layer(tar(directory("a"), directory("a/b", 0o777), link("a", str(outside))), tmp_path / "l")
    assert stat.S_IMODE((outside / "b").stat().st_mode) == 0o700


@pytest.mark.parametrize(
    ("entries", "reason"),
    [
        ([hard_link("a", "../../etc/passwd")], "which is not a file of the layer"),
        ([hard_link("a", "b/..")], "which is not a file of the layer"),
        ([hard_link("a", "/etc/passwd")], "which is not a file of the layer"),
        ([link("e", "/etc"), hard_link("a", "e/passwd")], "which is not a file of the layer"),
        ([link("a", "b"), link("b", "a"), entry("a/c")], "a loop of links"),
        ([entry("a"), entry("a/b")], "which is not a directory"),
        ([entry("/".join("a" * 300))], "more than 200 nested directories"),
        ([entry(".wh.")], "deletes a file without a name"),
        ([entry(".wh...")], "deletes a file without a name"),
        ([entry("a", pax_headers={"comment": "x" * 2_000_000})], "a header of more than 1048576 bytes"),
    ],
)  # fmt: skip
def test_hostile_layers_are_refused_with_a_reason(tmp_path, entries, reason):
    with pytest.raises(CriCallError, match=reason):
        unpack_layer(tar(*entries), tmp_path / "l")


def test_layer_over_the_size_or_file_count_limit_is_rejected(tmp_path):
    header = tarfile.TarInfo("a")
    header.size = LIMITS.layer_bytes + 1
    with pytest.raises(CriCallError, match=r"a layer is larger than 64Gi \(--image-layer-size-max\)"):
        unpack_layer(header.tobuf(), tmp_path / "1")
    with pytest.raises(CriCallError, match=r"a layer has more than 1 files \(--image-layer-files-max\)"):
        unpack_layer(tar(entry("a"), entry("b")), tmp_path / "2", limits=ImageLimits(layer_files=1))
    with pytest.raises(CriCallError, match="a layer is larger than 10Ki"):
        unpack_layer(gzip.compress(tar(entry("a", bytes(10_240)))), tmp_path / "3", limits=ImageLimits(10_240))


@pytest.mark.parametrize(
    ("packed", "reason"),
    [
        (gzip.compress(tar(entry("a", b"1" * 99_999)))[:-90], "damaged"),
        (tar(entry("a", b"1" * 9999))[:2000], "damaged"),
        (tar(entry("a")) [:512] + b"x" * 512 + bytes(1024), "damaged"),
        (b"not a tar" * 100, "damaged"),
        (tar(entry("a")), "does not match the image's configuration"),
    ],
    ids=["torn gzip", "torn tar", "a bad header within", "no tar", "another layer"],
)  # fmt: skip
def test_damaged_layers_are_refused_with_a_reason(tmp_path, packed, reason):
    with pytest.raises(CriCallError, match=reason):
        unpack_layer(packed, tmp_path / "l", diff_id=digest(b""))


_names = st.lists(st.sampled_from(["a", "b", "..", ".", "", ".wh.a", ".wh.b", ".wh..wh..opq"]), min_size=1, max_size=4)
_kinds = st.sampled_from(tarfile.SUPPORTED_TYPES)


@pytest.mark.long
@settings(max_examples=100, deadline=None)
@given(entries=st.lists(st.tuples(_names, _kinds, _names, st.booleans()), max_size=8))
def test_no_tar_writes_outside_its_directory(tmp_path_factory, entries):
    home = tmp_path_factory.mktemp("fuzz")
    (home / "a").mkdir(mode=0o700)
    (home / "a/b").write_bytes(b"untouched")
    made = [
        entry("/".join(name), kind=kind, to=f"{home if absolute else ''}/{'/'.join(to)}" if absolute else "/".join(to))
        for name, kind, to, absolute in entries
    ]
    with contextlib.suppress(CriCallError, OSError):
        unpack_layer(tar(*made), home / "layer")
    assert sorted(path.name for path in home.iterdir()) == ["a", "layer"]
    assert [path.name for path in (home / "a").iterdir()] == ["b"]
    assert (home / "a/b").read_bytes() == b"untouched"
    assert stat.S_IMODE((home / "a").stat().st_mode) == 0o700


@pytest.mark.parametrize("pack", [bytes, gzip.compress])
def test_zero_byte_layer_unpacks_to_an_empty_directory(tmp_path, pack):
    root = unpack_layer(pack(b""), tmp_path / "l", diff_id=digest(b""))
    assert list(root.iterdir()) == []


def test_pax_global_headers_are_ignored(tmp_path):
    buffer = io.BytesIO()
    headers = {"mtime": "1000", "SCHILY.xattr.user.note": "all"}
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.PAX_FORMAT, pax_headers=headers) as file:
        for name in ("a", "b"):
            file.addfile(entry(name, mtime=5)[0])
    root = unpack_layer(buffer.getvalue(), tmp_path / "l")
    assert [(root / name).stat().st_mtime for name in ("a", "b")] == [5, 5]
    assert os.listxattr(root / "a") == []


@pytest.mark.parametrize("padding", [0, 1, 506])
def test_layer_may_end_in_the_padding_of_its_last_file(tmp_path, padding):
    layer = unpack_layer(tar(entry("a", b"whole"))[: 512 + 5 + padding], tmp_path / "layer")
    assert (layer / "a").read_bytes() == b"whole"


def test_layer_may_not_end_within_its_last_file(tmp_path):
    with pytest.raises(CriCallError, match="damaged"):
        unpack_layer(tar(entry("a", b"whole"))[: 512 + 4], tmp_path / "layer")


@pytest.mark.parametrize("replacement", ["link", "hard link", "link above"])
def test_directory_that_was_written_to_and_then_replaced_by_a_link_leads_nowhere_outside(tmp_path, replacement):
    outside = tmp_path / "outside"
    (outside / "b").mkdir(parents=True)
    replacing = {
        "link": [link("a/b", str(outside / "b"))],
        "hard link": [link("soft", str(outside / "b")), hard_link("a/b", "soft")],
        "link above": [link("a", str(outside))],
    }[replacement]
    entries = [directory("a/b", 0o700), entry("a/b/first"), *replacing, entry("a/b/second", b"x")]
    mode = (outside / "b").stat().st_mode
    root = unpack_layer(tar(*entries), tmp_path / "layer")
    assert (list((outside / "b").iterdir()), (outside / "b").stat().st_mode) == ([], mode)
    assert (root / outside.relative_to("/") / "b/second").read_bytes() == b"x"
