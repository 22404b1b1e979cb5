"""The injected faults that last in a cluster: `status` and `why` list them, and a stop of the cluster ends them.

The program that injects a fault keeps a locked file that describes it, beside the files by which the fault takes effect
(`component_locks`). A stop deletes all of these. So the next start has no fault, whatever that program does meanwhile.
"""

import contextlib
import os
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import msgspec

from minik8s.cluster.processes.component_locks import (
    api_faults_directory,
    injected_faults_directory,
    is_locked,
    lasting_faults_directory,
    no_restart_lock_path,
)
from minik8s.cluster.processes.supervisor_state import read_state
from minik8s.kit.data import ids
from minik8s.kit.process.file_locks import publish_locked_file
from minik8s.kit.time.clock import MachineClock


class LastingFault(msgspec.Struct, frozen=True, kw_only=True):
    """A fault that a program has injected, and has not ended yet."""

    description: str  # such as "killed store-1 (pid 731)"
    components: list[str]
    pid: int  # of the program that holds it
    at_s: float  # when it began, in seconds since the epoch, of this machine

    def __str__(self) -> str:
        return f"{self.description}; process {self.pid} holds this fault"


def has_supervisor(directory: Path) -> bool:
    """Whether a cluster runs, also in the moment in which an upgrade replaces its supervisor."""
    for _ in range(2):  # The state is in two files, and the new supervisor may rename its own during the first read.
        state = read_state(directory)
        if state and any(process and process.is_alive() for process in (state.supervisor, state.successor)):
            return True
    return False


@contextlib.contextmanager
def hold_fault(directory: Path, description: str, components: Sequence[str] = ()) -> Iterator[Callable[[], bool]]:
    """List a fault as lasting during the block. A full disk does not prevent the fault.

    Yields a function that returns whether the cluster has stopped since. It may be running again by then.
    """
    fault = LastingFault(
        description=description, components=list(components), pid=os.getpid(), at_s=MachineClock().now_s()
    )
    with contextlib.ExitStack() as stack:
        path = lasting_faults_directory(directory) / f"{ids.random_name_suffix(ids.system_random(), 8)}.json"
        is_published = False
        with contextlib.suppress(OSError):
            stack.enter_context(publish_locked_file(path, msgspec.json.encode(fault)))
            is_published = True

        def has_cluster_stopped() -> bool:
            is_deleted = is_published and not path.exists()
            return is_deleted or not has_supervisor(directory)

        yield has_cluster_stopped


def read_lasting_faults(directory: Path) -> list[LastingFault]:
    """Return the faults that last in the cluster in `directory`, oldest first."""
    faults = []
    for path in lasting_faults_directory(directory).glob("*.json"):
        with contextlib.suppress(OSError, msgspec.DecodeError):  # The fault has ended meanwhile.
            if is_locked(path):
                faults.append(msgspec.json.decode(path.read_bytes(), type=LastingFault))
    return sorted(faults, key=lambda fault: fault.at_s)


def end_lasting_faults(directory: Path) -> None:
    """End the faults of a cluster that has stopped."""
    patterns = (
        no_restart_lock_path(directory, "*"),
        injected_faults_directory(directory) / "*.json",
        api_faults_directory(directory) / "*.json",
        lasting_faults_directory(directory) / "*.json",
    )
    for pattern in patterns:
        for path in pattern.parent.glob(pattern.name):
            with contextlib.suppress(OSError):  # Its program may have just ended it.
                if is_locked(path):  # Only a locked file has an effect.
                    path.unlink()
