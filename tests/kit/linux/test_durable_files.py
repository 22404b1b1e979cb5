"""A replaced file is old or new, and what is not a file stays."""

import os
import signal
import stat
import subprocess
import sys

import pytest

from minik8s.kit.linux import durable_files
from minik8s.kit.linux.durable_files import write_private_file


def test_a_failed_replacement_leaves_only_the_old_file(tmp_path):
    file = tmp_path / ("long" * 63)
    durable_files.replace_file(file, b"old", mode=0o600)
    with pytest.raises(KeyError), durable_files.open_replacement(file) as replacement:
        replacement.write(b"half")
        raise KeyError
    assert list(tmp_path.iterdir()) == [file]
    assert file.read_bytes() == b"old"
    assert stat.S_IMODE(file.stat().st_mode) == 0o600


def test_the_content_is_synced_before_it_gets_the_name_and_the_name_afterwards(tmp_path, monkeypatch):
    file = tmp_path / "key"
    synced = []
    monkeypatch.setattr(os, "fsync", lambda descriptor: synced.append((os.fstat(descriptor).st_ino, file.exists())))
    write_private_file(file, b"new")
    assert synced == [(file.stat().st_ino, False), (tmp_path.stat().st_ino, True)]


def test_the_null_device_discards_the_content(tmp_path):
    (tmp_path / "null").symlink_to(os.devnull)
    write_private_file(tmp_path / "null", b"new")
    assert (tmp_path / "null").is_char_device()


@pytest.mark.parametrize("target", ["pipe", "/dev/zero", "/proc/self/fd/1"])
def test_pipes_and_devices_are_refused(tmp_path, target):
    os.mkfifo(tmp_path / "pipe")
    (tmp_path / "link").symlink_to(target)
    with pytest.raises(OSError, match="not a regular file"):
        write_private_file(tmp_path / "link", b"new")
    assert (tmp_path / "link").is_symlink()


def test_a_file_is_deleted_with_its_unfinished_replacements(tmp_path):
    for name in ("a.json", ".a.json.17", "b.json"):
        (tmp_path / name).touch()
    durable_files.delete_file(tmp_path / "a.json")
    assert list(tmp_path.iterdir()) == [tmp_path / "b.json"]


def test_killed_writer_leaves_only_the_old_file(tmp_path):
    file = tmp_path / "backup"
    file.write_bytes(b"old")
    code = (
        "import pathlib, signal, sys; from minik8s.kit.linux.durable_files import open_replacement\n"
        "with open_replacement(pathlib.Path(sys.argv[1]), is_large=True) as new:\n"
        "    new.write(bytes(100_000)); signal.raise_signal(signal.SIGKILL)"
    )
    assert subprocess.run([sys.executable, "-c", code, file], check=False).returncode == -signal.SIGKILL
    assert [each.name for each in tmp_path.iterdir()] == ["backup"]
    assert file.read_bytes() == b"old"


@pytest.mark.parametrize("flag", [os.O_TMPFILE, os.O_DIRECTORY], ids=["supported", "refused"])
def test_a_large_file_is_replaced_with_and_without_support_for_unnamed_files(tmp_path, monkeypatch, flag):
    monkeypatch.setattr(os, "O_TMPFILE", flag)
    file = tmp_path / "backup"
    file.write_bytes(b"old")
    with durable_files.open_replacement(file, mode=0o600, is_large=True) as replacement:
        replacement.write(b"new")
    assert list(tmp_path.iterdir()) == [file]
    assert file.read_bytes() == b"new"
    assert stat.S_IMODE(file.stat().st_mode) == 0o600
