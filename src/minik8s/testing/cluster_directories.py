"""Creates the directories of test clusters, and deletes temporary clusters whose owners have ended."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

from minik8s.cluster.directory import deletion
from minik8s.cluster.directory.record_files import ClusterError, image_pool_link
from minik8s.cluster.processes.component_locks import hold_shared_lock, is_locked, lock_data_directory
from minik8s.cluster.processes.other_machines import runs_elsewhere_error
from minik8s.cluster.processes.runtime_shutdown import skip_grace_periods
from minik8s.cluster.teardown import stop_cluster
from minik8s.testing.exit_guard import VARIABLE, delete_at_exit, kill_at_exit
from minik8s.testing.image_cache import prepare_image_cache
from minik8s.testing.temporary_directory import choose_temporary_directory

_TEMPORARY_MARK = ".temporary"  # in a data directory that is deleted with its only cluster


@contextlib.contextmanager
def directory_for(name: str) -> Iterator[Path]:
    """Yield the directory for a new cluster. At the end, stop the cluster in it, and delete the directory.

    All test clusters of a user are in one directory: clusters there choose different addresses. Raises ClusterError
    if other users can access that directory.
    """
    home = _test_clusters_home()
    owner = home / f"{name}.owner"  # This process locks the file, so an unlocked one marks an abandoned cluster.
    with contextlib.ExitStack() as held:
        with lock_data_directory(home):
            _delete_abandoned_in(home)
            # Also after an interruption before the cluster has begun to start.
            held.callback(_delete_owner_file, owner)
            held.enter_context(hold_shared_lock(owner))
            if cache := prepare_image_cache():
                with contextlib.suppress(FileExistsError):
                    image_pool_link(home / name).symlink_to(cache)
        with delete_at_exit(home / name):
            try:
                yield home / name
            finally:
                _delete_cluster(home / name)


@contextlib.contextmanager
def guard_temporary_cluster(directory: Path) -> Iterator[dict[str, str]]:
    """Delete a cluster and its whole data directory if this process ends during the block, whichever signal ends it.

    Yields the variables for the environment of the commands that work on the cluster. These commands are killed first,
    so that a start does not go on. If the block ends, the caller must have stopped the cluster, and keeps its files.
    """
    owner = directory.with_name(f"{directory.name}.owner")
    mark = directory.with_name(_TEMPORARY_MARK)
    with hold_shared_lock(owner), delete_at_exit(directory), kill_at_exit() as process_mark:
        mark.touch()
        try:
            yield {VARIABLE: process_mark}
        finally:
            mark.unlink(missing_ok=True)
            owner.unlink(missing_ok=True)


def delete_abandoned(*homes: str) -> None:
    """Delete the clusters of test runs that were killed, in these directories of test clusters."""
    for home in map(Path, homes):
        with lock_data_directory(home):
            _delete_abandoned_in(home)
        if (home / _TEMPORARY_MARK).exists():
            deletion.delete_files(home)


def _test_clusters_home() -> Path:
    home = choose_temporary_directory() / f"minik8s-test-{os.getuid()}"
    with contextlib.suppress(FileExistsError):
        home.mkdir(mode=0o700)
    info = home.lstat()
    if info.st_uid != os.getuid() or not home.is_dir() or home.is_symlink() or info.st_mode & 0o077:
        raise ClusterError(f"{home} is not a private directory of yours: remove it, or set TMPDIR")
    return home


def _delete_abandoned_in(home: Path) -> None:
    """Delete the clusters of test runs that were killed."""
    for owner in home.glob("*.owner"):
        if not is_locked(owner) and not runs_elsewhere_error(owner.with_suffix("")):
            _delete_cluster(owner.with_suffix(""))
            _delete_companion_files(owner)


def _delete_owner_file(owner: Path) -> None:
    """Delete the file that marks the owner of a directory, unless the directory is still there."""
    if not owner.with_suffix("").exists():
        _delete_companion_files(owner)


def _delete_companion_files(owner: Path) -> None:
    image_pool_link(owner.with_suffix("")).unlink(missing_ok=True)
    owner.unlink(missing_ok=True)


def _delete_cluster(directory: Path) -> None:
    skip_grace_periods(directory)
    stop_cluster(directory, grace_s=1.0)
    deletion.delete_files(directory)  # The layers of images are kept, so that the next run need not pull them.
