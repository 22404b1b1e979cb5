"""The next restore replaces one that was killed, and deletes nothing else."""

import signal
import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.api.volumes.volume_matching import LOCAL_DIRECTORY
from minik8s.cluster.backups.restore import RestoreOptions, restore_cluster
from minik8s.cluster.directory import deletion
from minik8s.cluster.directory.cluster import Cluster, load_cluster
from minik8s.cluster.directory.ownership import DELETED_RECORD
from minik8s.cluster.directory.record_files import RECORD, ClusterError
from minik8s.store.backups.restore_member_data import create_from_backup
from tests.cluster.backups.saved_clusters import saved, volume

KILLED_AT_THE_KEYS = """import os, pathlib, sys
from minik8s.cluster.backups.restore import RestoreOptions, restore_cluster
from minik8s.store.backups.restore_member_data import create_from_backup
sys.addaudithook(lambda event, values: event == "open" and "/b/pki/" in str(values[0]) and os.kill(os.getpid(), 9))
home = pathlib.Path(sys.argv[1])
restore_cluster(home / "a.backup", home / "b", RestoreOptions(), create_from_backup)
"""


@pytest.fixture(autouse=True)
def backup_with_a_volume(tmp_path) -> None:
    saved(tmp_path)
    (tmp_path / "a/volumes/files").mkdir(parents=True)
    (tmp_path / "a/volumes/files/rows").write_text("saved")
    saved(tmp_path, tmp_path / "a.backup", volumes=[volume("files", LOCAL_DIRECTORY)])


def link_volumes(home: Path) -> None:
    for name in ("large", "b"):
        (home / name).mkdir()
    (home / "b/volumes").symlink_to(home / "large")


def restore(home: Path) -> Cluster:
    return restore_cluster(home / "a.backup", home / "b", RestoreOptions(), create_from_backup)


@pytest.mark.parametrize("is_linked", [False, True])
def test_next_restore_replaces_a_killed_one(tmp_path, is_linked):
    if is_linked:
        link_volumes(tmp_path)
    assert subprocess.run([sys.executable, "-c", KILLED_AT_THE_KEYS, tmp_path]).returncode == -signal.SIGKILL
    (tmp_path / "b/volumes/files/rows").write_text("half")
    assert restore(tmp_path) == load_cluster(tmp_path / "b")
    assert [path.name for path in (tmp_path / "b/volumes").iterdir()] == ["files"]
    assert (tmp_path / "b/volumes/files/rows").read_text() == "saved"
    assert not deletion.has_remains(tmp_path / "b") and not (tmp_path / "b" / DELETED_RECORD).exists()


@pytest.mark.parametrize("is_marked_by_another", [False, True])
def test_linked_volumes_of_a_cluster_whose_deletion_was_killed_stay(tmp_path, is_marked_by_another):
    link_volumes(tmp_path)
    restore(tmp_path)
    if is_marked_by_another:
        (tmp_path / "large/.minik8s-restore").symlink_to("the token of another restore")
    (tmp_path / "large/files/rows").write_text("newer")
    (tmp_path / "b" / RECORD).rename(tmp_path / "b" / DELETED_RECORD)
    with pytest.raises(ClusterError, match="volumes contains other files"):
        restore(tmp_path)
    assert (tmp_path / "large/files/rows").read_text() == "newer"
