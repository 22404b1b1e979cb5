"""What a disk gets before it is mounted. Stand-ins note what they are told; a file is the disk."""

import os

import pytest

from minik8s.node.kubelet.volumes.iscsi import filesystem

XFS = b"XFSB" + bytes(122)


@pytest.fixture
def mounted(tmp_path, monkeypatch):
    """Mount a disk with this content, of which blkid says this; what was run then."""
    disk, notes = tmp_path / "disk", tmp_path / "notes"
    for name in ("blkid", "mkfs.xfs", "mkfs.ext4", "fsck", "mount"):
        said = (
            'printf "$BLKID"'
            if name == "blkid"
            else f'echo {name} "$1" >>{notes}\n[ {name} != "$HANGS" ] || exec sleep 1000'
        )
        said += "\nexit $FSCK" if name == "fsck" else ""
        (tmp_path / name).write_text(f"#!/bin/sh\n{said}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")

    def mount(content=b"", blkid="", *options, hangs="", fsck=0, timeout_s=60.0):
        disk.write_bytes(content)
        notes.write_text("")
        monkeypatch.setenv("BLKID", blkid)
        monkeypatch.setenv("HANGS", hangs)
        monkeypatch.setenv("FSCK", str(fsck))
        filesystem.format_and_mount(str(disk), tmp_path / "place", "xfs", options, timeout_s=timeout_s)
        return [line.split()[0] for line in notes.read_text().splitlines()]

    return mount


def test_only_a_blank_writable_disk_is_formatted_before_mounting(mounted):
    assert mounted() == ["mkfs.xfs", "mount"]
    assert mounted(XFS + b"\0", "TYPE=xfs\n") == ["fsck", "mount"]
    assert mounted(XFS + b"\0", "TYPE=xfs\n", "noatime", "ro") == ["mount"]
    for blkid, options, why in (("PTTYPE=gpt\n", (), "has partitions"), ("", ("ro",), "cannot mount unformatted disk")):
        with pytest.raises(OSError, match=why):
            mounted(b"", blkid, *options)


def test_disk_with_an_interrupted_mkfs_is_formatted_again(mounted):
    assert mounted(XFS + b"\1", "TYPE=xfs\n") == ["mkfs.xfs", "mount"]
    with pytest.raises(OSError, match=r"^mkfs\.xfs timed out after 0\.1s$"):
        mounted(hangs="mkfs.xfs", timeout_s=0.1)


def test_mount_fails_only_if_fsck_leaves_errors_uncorrected(mounted):
    for code in (1, 12):  # mended; made with features that fsck does not know
        assert mounted(blkid="TYPE=ext4\n", fsck=code) == ["fsck", "mount"]
    with pytest.raises(OSError, match=r"^fsck failed: exit status 4"):
        mounted(blkid="TYPE=ext4\n", fsck=4)
