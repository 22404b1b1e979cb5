"""Recognizes a cluster that runs out of this machine's sight, as on another machine with the same home directory.

Process IDs mean nothing there, but the supervisor's lock does. A state of another boot is no evidence, as a reboot
leaves one, too.
"""

import time
from pathlib import Path

from minik8s.cluster.processes.leftover_resources import find_supervisors
from minik8s.cluster.processes.supervisor_pool import LOCK_FILE
from minik8s.cluster.processes.supervisor_state import read_state
from minik8s.kit.process.advice import advised_command
from minik8s.kit.process.file_locks import is_locked

# A process of this machine can keep the lock for a moment after it has ended, until all its threads have.
_LOOKS = 10
_LOOK_EVERY_S = 0.1


def runs_elsewhere_error(directory: Path) -> str:
    """Return where the cluster in a directory runs, if no command can reach its processes from here; otherwise ""."""
    for _ in range(_LOOKS):
        if not _is_lock_held(directory) or _has_local_supervisor(directory):
            return ""
        time.sleep(_LOOK_EVERY_S)
    state = read_state(directory)
    host = f" ({state.hostname})" if state and state.hostname else ""
    return (
        f"cluster {directory.name} runs on another machine or in another container{host}, which shares {directory}. "
        "Run the command there, or give another --name or --data-dir for a cluster here"
    )


def not_running_error(name: str, directory: Path) -> str:
    """Return the error of a command that needs a running cluster, and finds none on this machine."""
    return runs_elsewhere_error(directory) or f"cluster {name} is not running: {advised_command(directory, 'up')}"


def _is_lock_held(directory: Path) -> bool:
    try:
        return is_locked(directory / LOCK_FILE, exclusively=True)
    except OSError:
        return False


def _has_local_supervisor(directory: Path) -> bool:
    state = read_state(directory)
    if state and (state.successor or state.supervisor.is_alive()):
        return True
    return bool(find_supervisors(directory))
