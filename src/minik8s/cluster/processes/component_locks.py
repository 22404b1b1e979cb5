"""The files in a cluster's directory that control its components while they are locked, and paths of shared data."""

import contextlib
import fcntl
import os
from collections.abc import Iterator
from pathlib import Path

from minik8s.kit.process.file_locks import hold_shared_lock, is_locked

__all__ = [
    "api_faults_directory",
    "applies_injected_faults",
    "audit_log_path",
    "clock_offset_directory",
    "hold_shared_lock",
    "injected_faults_directory",
    "is_locked",
    "lasting_faults_directory",
    "leader_identity_path",
    "lock_data_directory",
    "no_restart_lock_path",
]


def no_restart_lock_path(directory: Path, component: str) -> Path:
    """While this file is locked, the supervisor of the cluster in `directory` does not restart the component."""
    return directory / "run" / f"{component}.down"


def health_mark_path(directory: Path, task: str) -> Path:
    """The file by which the present process of a task tells its supervisor that it has been healthy."""
    return directory / "run" / f"{task}.healthy"


def leader_identity_path(directory: Path, kind: str) -> Path:
    """The file in which the instances of a component, for example several schedulers, lock their identities."""
    return directory / "run" / f"{kind}.identity"


def api_faults_directory(directory: Path) -> Path:
    """The directory with the faults that API servers inject while their files are locked."""
    return directory / "run" / "api-faults"


def injected_faults_directory(directory: Path) -> Path:
    """The directory with the faults of connections and disks that components apply while their files are locked."""
    return directory / "run" / "faults"


def lasting_faults_directory(directory: Path) -> Path:
    """The directory with a description of each injected fault, which lasts while its file is locked."""
    return directory / "run" / "lasting-faults"


def applies_injected_faults(component: str) -> bool:
    """Whether a component reads that directory. Runtimes and `egress` have no TCP connections to other components."""
    return component.partition("-")[0] not in ("runtime", "egress")


def clock_offset_directory(directory: Path) -> Path:
    """The directory from which components read how far the cluster's time is ahead of the machine's."""
    return directory / "run" / "time"


def audit_log_path(directory: Path, apiserver: str) -> Path:
    """The audit log in which an API server records the requests of clients."""
    return directory / "run" / f"{apiserver}.requests"


@contextlib.contextmanager
def lock_data_directory(directory: Path) -> Iterator[None]:
    """Lock a data directory while addresses are chosen or data is deleted there."""
    try:
        fd = os.open(directory / ".lock", os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o600)
    except FileExistsError:
        fd = os.open(directory / ".lock", os.O_RDWR | os.O_CREAT, 0o600)
    else:
        with contextlib.suppress(OSError):  # After sudo, the directory's owner still needs the lock.
            os.fchown(fd, directory.stat().st_uid, -1)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX)
        yield
    finally:
        os.close(fd)
