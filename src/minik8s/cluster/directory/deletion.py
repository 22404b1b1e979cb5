"""Deletes the data of a cluster. An interrupted deletion is recognized, and finished by the next command.

First the record is renamed, and the renamed file is deleted last. So a directory always contains either a complete
cluster, or one that is recognized as partly deleted. `down --delete` and `up` hold
`component_locks.lock_data_directory` meanwhile.
"""

import contextlib
import errno
import os
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import msgspec

from minik8s.cluster.directory.cluster import JOINED_RECORD, RECORD, Cluster, ClusterError, image_pool_directory
from minik8s.cluster.directory.kubelet_directories import delete_custom_root_directory
from minik8s.cluster.processes.component_locks import lock_data_directory
from minik8s.kit.process.format_versions import DataFormatTooNewError
from minik8s.kit.process.python_command import PYTHON
from minik8s.kit.rootless import run_as_namespace_root
from minik8s.node.runtime.images.content_store import current_user_subdirectory
from minik8s.node.runtime.images.records import ImageRecords

_MARK = "deleted.json"
_AGAIN = (
    "import pathlib, sys; from minik8s.cluster.directory import deletion; deletion.delete(pathlib.Path(sys.argv[1]))"
)
# Names that only clusters use, and names that other programs may use, too.
_OWN = re.compile(r"pki|(store|runtime|kubelet)-.+|state\.json")
_COMMON = frozenset({"logs", "run", "cni", "images", "volumes", "disks", "nodes", "history"})


def delete(directory: Path) -> None:
    """Delete a cluster, or continue to delete it. A directory that is a mount is emptied, but stays. Raises OSError."""
    if os.getuid() == 0:
        _delete_contents(directory)
        return
    try:
        if not _is_rootless(directory):
            _delete_contents(directory)
            return
    except PermissionError:
        pass  # Containers from images also create files of other users.
    if run_as_namespace_root.run([*PYTHON, "-c", _AGAIN, str(directory)]):
        raise OSError(errno.EPERM, "cannot delete all of it", str(directory))
    _prune_image_layers(directory)  # Also delete shared image layers that belong to this user.


def delete_files(directory: Path) -> None:
    """Delete a directory as far as possible, including files of the other users that containers have."""
    shutil.rmtree(directory, ignore_errors=True)
    if directory.exists() and os.getuid() != 0:
        with contextlib.suppress(OSError):
            run_as_namespace_root.run(["rm", "-rf", "--one-file-system", str(directory)])


def _delete_contents(directory: Path) -> None:
    delete_custom_root_directory(directory)  # Its path is in the record.
    for record in (RECORD, JOINED_RECORD):
        with contextlib.suppress(FileNotFoundError):
            (directory / record).replace(directory / _MARK)
    for path in directory.iterdir():
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        elif path.name != _MARK:
            path.unlink()
    _prune_image_layers(directory)
    (directory / _MARK).unlink(missing_ok=True)
    try:
        directory.rmdir()
    except OSError as error:
        if error.errno != errno.EBUSY:
            raise


@contextlib.contextmanager
def create_or_roll_back(directory: Path) -> Iterator[None]:
    """Create a directory. If it is new, and the block raises, it is deleted."""
    is_new = not directory.exists()
    directory.mkdir(parents=True, exist_ok=True, mode=0o700)
    try:
        yield
    except BaseException:
        if is_new:
            with lock_data_directory(directory.parent):
                delete(directory)
        raise


def _prune_image_layers(directory: Path) -> None:
    """Delete shared image layers that no cluster needs any more."""
    with contextlib.suppress(DataFormatTooNewError):  # A later release can delete them.
        ImageRecords(current_user_subdirectory(image_pool_directory(directory))).collect_garbage()


def _is_rootless(directory: Path) -> bool:
    """Whether files may belong to users who exist only in the cluster's user namespace."""
    for record in (RECORD, _MARK):
        with contextlib.suppress(OSError, msgspec.DecodeError):
            return msgspec.json.decode((directory / record).read_bytes(), type=Cluster).is_rootless
    return False


def has_only_leftovers(directory: Path) -> bool:
    """Whether a directory without a record contains only remains of a cluster."""
    try:
        names = {path.name for path in directory.iterdir()}
    except (FileNotFoundError, NotADirectoryError):
        return False
    own = {name for name in names if _OWN.fullmatch(name)}
    return _MARK in names or (bool(own) and names <= own | _COMMON)


def has_damaged_record(directory: Path) -> bool:
    """Whether a directory has the store of a cluster with its CA, and a record that is not JSON."""
    try:
        msgspec.json.decode((directory / RECORD).read_bytes())
    except msgspec.DecodeError:
        return (directory / "pki" / "etcd-ca.crt").exists() and any(directory.glob("store-*"))
    except OSError:
        pass
    return False


def finish_pending_deletion(directory: Path) -> None:
    """Finish an interrupted deletion, so that a new cluster starts without data. Raises ClusterError if there is other
    data."""
    if (directory / _MARK).exists():
        delete(directory)
    elif has_only_leftovers(directory):
        again = f"minik8s down --name {directory.name} --delete"
        raise ClusterError(
            f"{directory} has data of a cluster, but no {RECORD}: restore that file, or delete everything: {again}"
        )
