"""The deletion of trees that are deep, lack permissions, or contain links and mounts."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.kit.linux.file_trees import delete_tree, delete_tree_or_raise

WITH_OWN_MOUNTS = ["unshare", "--mount", "--propagation", "private"]
WITHOUT_CAPABILITIES = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"] if os.getuid() == 0 else []
DELETE = """
import sys
from pathlib import Path
from minik8s.kit.linux import kernel
from minik8s.kit.linux.file_trees import delete_tree
for source, target in zip(sys.argv[2::2], sys.argv[3::2]):
    kernel.mount(source, target, flags=kernel.MS_BIND)
for leftover in sorted(map(str, delete_tree(Path(sys.argv[1])))):
    print(leftover)
"""


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    (tmp_path / "tree" / "inner").mkdir(parents=True)
    (tmp_path / "tree" / "inner" / "file").touch()
    return tmp_path / "tree"


@pytest.fixture
def foreign(tmp_path: Path) -> Path:
    (tmp_path / "foreign").mkdir()
    (tmp_path / "foreign" / "precious").touch()
    return tmp_path / "foreign"


def delete_in_process(wrapper: list[str], *paths: Path) -> list[str]:
    """Deletes the first path, after it has mounted each further pair. Returns the leftovers."""
    if wrapper and (not shutil.which(wrapper[0]) or subprocess.run([*wrapper, "true"], check=False).returncode):
        pytest.skip("needs the right to mount")
    command = [*wrapper, sys.executable, "-c", DELETE, *map(str, paths)]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout.splitlines()


@pytest.mark.long
def test_a_tree_that_is_deeper_than_the_stack_and_the_longest_path_is_deleted(tree: Path) -> None:
    descriptor = os.open(tree, os.O_RDONLY)
    for _ in range(3000):
        os.mkdir("deeper", dir_fd=descriptor)
        os.mkfifo(b"\xff pipe", dir_fd=descriptor)
        parent = descriptor
        descriptor = os.open("deeper", os.O_RDONLY, dir_fd=parent)
        os.close(parent)
    os.close(descriptor)

    assert delete_tree(tree) == []
    assert not tree.exists()


def test_links_are_deleted_and_not_followed(tree: Path, foreign: Path) -> None:
    (tree / "link").symlink_to(foreign)
    (tree.parent / "top").symlink_to(foreign)

    assert delete_tree(tree) + delete_tree(tree.parent / "top") == []
    assert sorted(path.name for path in tree.parent.rglob("*")) == ["foreign", "precious"]


@pytest.mark.parametrize("mode", [0o555, 0o000, 0o300, 0o600], ids=oct)
def test_directories_without_permissions_are_deleted(tree: Path, mode: int) -> None:
    (tree / "inner").chmod(mode)
    tree.chmod(mode)

    assert delete_in_process(WITHOUT_CAPABILITIES, tree) == []
    assert not tree.exists()


def test_mounts_are_left_and_reported_and_the_rest_is_deleted(tree: Path, foreign: Path) -> None:
    (tree / "bound").mkdir()
    (tree / "bound-file").touch()

    mounts = [foreign, tree / "bound", foreign / "precious", tree / "bound-file"]
    leftovers = delete_in_process(WITH_OWN_MOUNTS, tree, *mounts)

    assert leftovers == [f"{tree}/{name}: something is mounted there" for name in ("bound-file", "bound")]
    assert sorted(path.name for path in tree.iterdir()) == ["bound", "bound-file"]
    assert (foreign / "precious").exists()


def test_a_tree_that_is_a_mount_is_left_whole(tree: Path, foreign: Path) -> None:
    assert delete_in_process(WITH_OWN_MOUNTS, tree, foreign, tree) == [f"{tree}: something is mounted there"]
    assert (foreign / "precious").exists()


def test_the_walk_stays_out_of_a_directory_into_which_a_part_of_the_tree_is_moved(
    tree: Path, foreign: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    unlink = os.unlink

    def move_and_unlink(name: str, *, dir_fd: int) -> None:
        if name == "file":
            (tree / "inner").rename(foreign / "inner")
        unlink(name, dir_fd=dir_fd)

    monkeypatch.setattr(os, "unlink", move_and_unlink)

    assert list(map(str, delete_tree(tree))) == [f"{tree}/inner: it was moved while it was being deleted"]
    assert sorted(path.name for path in foreign.iterdir()) == ["inner", "precious"]


@pytest.mark.parametrize("name", ["missing", "missing/inner", "inner/file/below"])
def test_a_path_that_does_not_exist_is_no_error(tree: Path, name: str) -> None:
    assert delete_tree(tree / name) == []


def test_what_is_left_can_be_raised(tree: Path) -> None:
    (tree / "loop").symlink_to("loop")

    with pytest.raises(OSError, match=r"Too many levels of symbolic links: '.*/loop/file'"):
        delete_tree_or_raise(tree / "loop" / "file")


@pytest.mark.parametrize("path", ["", ".."])
def test_a_path_without_a_name_is_refused(tree: Path, path: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tree / "inner")

    with pytest.raises(ValueError, match="does not name an entry"):
        delete_tree(Path(path))
    assert (tree / "inner" / "file").exists()
