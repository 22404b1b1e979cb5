"""Keeps a command of another user, such as one with sudo, from locking the owner out of a cluster."""

import os
import shlex
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from minik8s.cluster.directory.certificate_names import is_own_pki_file
from minik8s.cluster.directory.ownership import DELETED_RECORD, is_name_of_clusters
from minik8s.cluster.directory.record_files import JOINED_RECORD, RECORD, ClusterError
from minik8s.cluster.processes.supervisor_state import STATE_FILE
from minik8s.kit.process.advice import advised_command
from minik8s.kit.rootless.id_mappings import user_name_of

_ROOT = 0  # the user ID
# What a start writes. Volumes are left out, as their files can belong to any user.
_WRITTEN = ("*.json", "pki/*", "logs/*.log", "store-*/wal/*", "runtime-*/containers/*", "runtime-*/sandboxes/*")


def check_user(directory: Path, *, creates_files: bool = True) -> None:
    """Check that this user can change the cluster in `directory`, and that its owner still can afterwards.

    Raises ClusterError.
    """
    user = os.geteuid()
    owner = _owner_of(directory)
    if owner is None or owner == _ROOT:
        return
    if user == owner:
        for file in _files_of_root(directory):
            if not os.access(file, os.R_OK | os.W_OK, effective_ids=True):
                raise ClusterError(_locked_out_message(directory, file, owner))
    elif creates_files:
        if user == _ROOT and any(_files_of_root(directory)):
            return  # Root has files in the cluster already, so this command makes nothing worse.
        name = user_name_of(owner)
        raise ClusterError(
            f"cluster {directory.name} belongs to {name}, who could not use it after this command, so nothing was "
            f"changed. Run the command as {name}, without sudo. For a cluster of your own, give another --data-dir"
        )


def _owner_of(directory: Path) -> int | None:
    for name in (RECORD, JOINED_RECORD, DELETED_RECORD):
        with suppress(OSError):
            return (directory / name).stat().st_uid
    return None


def _files_of_root(directory: Path) -> Iterator[Path]:
    for pattern in _WRITTEN:
        for file in directory.glob(pattern):
            entry = file.relative_to(directory).parts[0]
            is_own = is_own_pki_file(file.name) if entry == "pki" else is_name_of_clusters(entry)
            with suppress(OSError):
                if is_own and file.lstat().st_uid == _ROOT:
                    yield file


def _locked_out_message(directory: Path, file: Path, owner: int) -> str:
    steps = ["sudo " + shlex.join(["chown", "-R", "--from=root", str(owner), str(directory.resolve())])]
    if (directory / STATE_FILE).exists():
        steps.insert(0, advised_command(directory, "down", as_root=True))
    return (
        f"{file} belongs to root, as after a command with sudo. To take cluster {directory.name} back, run "
        + ", then ".join(steps)
    )
