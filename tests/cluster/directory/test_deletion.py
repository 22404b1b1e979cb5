"""A deletion that is cut short leaves nothing that could come back, and is finished later."""

import asyncio
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest
from click.testing import CliRunner

from minik8s.cli.main import main
from minik8s.cluster.directory import deletion
from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.directory.ownership import CLAIM, list_entries
from minik8s.cluster.directory.record_files import ClusterError, image_pool_directory
from minik8s.cluster.directory.requested_settings import RequestedSettings, resolve_settings
from minik8s.node.runtime.images.content_store import current_user_subdirectory
from minik8s.node.runtime.images.image import ImageConfig
from minik8s.node.runtime.images.records import ImageRecords
from minik8s.node.runtime.images.store import ImageStore
from tests.e2e.harness import interpreter_of_anyone
from tests.node.runtime.images.tars import entry, image, oci_archive, tar


@pytest.fixture
def made(tmp_path: Path) -> Path:
    """A cluster with some data, which never ran."""
    directory = tmp_path / "a"
    resolve_settings(directory, RequestedSettings(name="a"))
    for place in ("store-0/wal", "pki", "volumes/pvc-1"):
        (directory / place).mkdir(parents=True)
        (directory / place / ("ca.crt" if place == "pki" else "file")).write_text("old")
    return directory


def cut_short(directory: Path) -> None:
    """Delete it, and fail where a file cannot go: as a `kill -9` at that moment, the rest stays."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(deletion, "delete_tree", lambda path: (_ for _ in ()).throw(OSError(5, "cut short", str(path))))
        with pytest.raises(OSError, match="cut short"):
            deletion.delete(directory)


def test_deletion_removes_all_data(made: Path) -> None:
    deletion.delete(made)
    assert not made.exists()


def test_deletion_removes_image_content_that_no_other_cluster_needs(made: Path) -> None:
    pool = current_user_subdirectory(image_pool_directory(made))
    archives = [
        oci_archive(made / f"{name}.tar", *image([tar(entry(name))]), name=f"{name}:1") for name in ("mine", "common")
    ]
    for archive in archives:
        asyncio.run(ImageStore(made / "images", pool=pool).load(archive))
    other = ImageStore(made.with_name("b") / "images", pool=pool)
    (kept,) = asyncio.run(other.load(archives[1]))
    deletion.delete(made)
    assert list((pool / "layers").iterdir()) == list(kept.layers)


# In a mount namespace, so that the machine's own files stay as they are.
_WITH_GRANTS = 'mount --bind "$0" /etc/subuid && mount --bind "$0" /etc/subgid && exec "$@"'
_LIFE = """
import asyncio, sys
from pathlib import Path
from minik8s.cluster.directory import deletion
from minik8s.cluster.directory.record_files import image_pool_directory
from minik8s.cluster.directory.requested_settings import RequestedSettings, resolve_settings
from minik8s.kit.rootless import run_as_namespace_root
from minik8s.node.runtime.images.content_store import current_user_subdirectory
from minik8s.node.runtime.images.store import ImageStore
archive, directory = map(Path, sys.argv[1:])
resolve_settings(directory, RequestedSettings(name=directory.name))
pool = current_user_subdirectory(image_pool_directory(directory))
asyncio.run(ImageStore(directory / "images", pool=pool).load(archive))
run_as_namespace_root.run(
    ["sh", "-c", 'mkdir "$0" && touch "$0/file" && chown -R 5:5 "$0"', str(directory / "runtime-node-0")]
)
assert list((pool / "layers").iterdir())
deletion.delete(directory)
assert not directory.exists()
assert not list((pool / "layers").iterdir())
run_as_namespace_root.run(
    ["sh", "-c", 'mkdir -p "$0/upper" && touch "$0/upper/file" && chown -R 5:5 "$0/upper"', str(directory)]
)
deletion.delete_files(directory)
assert not directory.exists()
"""


@pytest.mark.long
@pytest.mark.skipif(os.getuid() != 0 or not shutil.which("newuidmap"), reason="needs root and newuidmap")
def test_deletion_removes_images_with_files_of_other_user_ids() -> None:
    if (found := interpreter_of_anyone()) is None:
        pytest.skip("no interpreter and packages here that another user can read")
    line, environment = found
    with tempfile.TemporaryDirectory(prefix="m8s-") as place:
        home = Path(place)
        home.chmod(0o755)
        (home / "grants").write_text("65534:300000:65536\n")
        (home / "data").mkdir()
        os.chown(home / "data", 65534, 65534)
        archive = oci_archive(home / "a.tar", *image([tar(entry("a"))]), name="a:1")
        archive.chmod(0o644)
        as_user = [*line[:-1], _LIFE, str(archive), str(home / "data/a")]
        command = ["unshare", "--mount", "sh", "-c", _WITH_GRANTS, str(home / "grants"), *as_user]
        done = subprocess.run(command, env=environment, cwd="/", capture_output=True, text=True)
        assert not done.returncode, done.stderr


def test_remains_of_a_deletion_are_never_treated_as_a_cluster(made: Path) -> None:
    cut_short(made)
    assert load_cluster(made) is None
    assert (made / "store-0/wal/file").exists()
    resolve_settings(made, RequestedSettings(name="a"))
    assert list_entries(made) == [CLAIM, "cluster.json"]


def test_down_delete_finishes_a_deletion(made: Path) -> None:
    cut_short(made)
    done = CliRunner().invoke(main, ["down", "--name", "a", "--delete", "--data-dir", str(made.parent)])
    assert done.exit_code == 0, done.output
    assert "deleted the remaining data of cluster a" in done.output
    assert not made.exists()


def test_data_without_cluster_json_is_not_started_and_needs_an_explicit_delete(made: Path) -> None:
    (made / "cluster.json").unlink()
    with pytest.raises(ClusterError, match="--delete"):
        resolve_settings(made, RequestedSettings(name="a"))
    assert (made / "store-0/wal/file").exists()
    assert CliRunner().invoke(main, ["down", "--name", "a", "--delete", "--data-dir", str(made.parent)]).exit_code == 0
    assert not made.exists()


def test_down_delete_keeps_a_directory_that_is_not_a_cluster(tmp_path: Path) -> None:
    (tmp_path / "work/pki").mkdir(parents=True)
    (tmp_path / "work/thesis.tex").write_text("all of it")
    done = CliRunner().invoke(main, ["down", "--name", "work", "--delete", "--data-dir", str(tmp_path)])
    assert done.exit_code == 1
    assert "cluster work does not exist" in done.output
    assert (tmp_path / "work/thesis.tex").exists()


@pytest.mark.parametrize("is_there", [False, True])
def test_failed_creation_leaves_no_directory(tmp_path: Path, is_there: bool) -> None:
    directory = tmp_path / "a"
    if is_there:
        directory.mkdir()
    with pytest.raises(KeyError), deletion.create_or_roll_back(directory):
        (directory / "pki").mkdir()
        raise KeyError
    assert directory.exists() == is_there


@pytest.mark.parametrize("is_copy", [False, True])
def test_renamed_or_copied_cluster_keeps_its_images_when_another_one_is_deleted(made: Path, is_copy: bool) -> None:
    records = ImageRecords(made / "images", current_user_subdirectory(made.parent / ".images"))
    with records.prevent_garbage_collection():
        layer = records.content.layer_path("sha256:1")
        layer.mkdir()
        records.save("sha256:2", size_bytes=1, layers=["sha256:1"], config=ImageConfig(), documents=[])
    shutil.copytree(made, made.with_name("b"), symlinks=True)
    if not is_copy:
        shutil.rmtree(made)
    for _ in range(2):
        resolve_settings(made, RequestedSettings(name="a"))
        deletion.delete(made)
    assert layer.exists()
    deletion.delete(made.with_name("b"))
    assert not layer.exists()
