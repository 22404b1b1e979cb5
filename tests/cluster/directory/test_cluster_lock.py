"""Only one thread or process at a time has the lock of a cluster."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Event

import pytest

from minik8s.cluster.directory.cluster_lock import lock_cluster
from minik8s.cluster.directory.record_files import ClusterError


def test_holder_can_lock_again_and_others_are_refused(tmp_path: Path) -> None:
    with lock_cluster(tmp_path), ThreadPoolExecutor(1) as other:
        with lock_cluster(tmp_path):
            pass
        with pytest.raises(ClusterError, match="another command is changing"):
            other.submit(lock_cluster(tmp_path).__enter__).result()


def test_waiting_command_gets_a_new_directory_if_the_holder_has_deleted_its_own(tmp_path: Path) -> None:
    directory, is_waiting = tmp_path / "a", Event()

    def create() -> None:
        with lock_cluster(directory, 60, may_create=True, while_waiting=is_waiting.set):
            (directory / "file").touch()

    with ThreadPoolExecutor(1) as other:
        with lock_cluster(directory, may_create=True):
            created = other.submit(create)
            assert is_waiting.wait(60)
        created.result()
    assert (directory / "file").exists()


@pytest.mark.parametrize("is_there", [False, True])
def test_only_a_directory_that_the_lock_has_created_is_deleted_if_it_is_empty(tmp_path: Path, is_there: bool) -> None:
    if is_there:
        (tmp_path / "a").mkdir()
    with lock_cluster(tmp_path / "a", may_create=True):
        assert (tmp_path / "a").exists()
    assert (tmp_path / "a").exists() == is_there
