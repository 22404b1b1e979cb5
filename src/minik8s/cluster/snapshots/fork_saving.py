"""Lets a fork, whose data is only in memory, end only after it has saved that data.

A fork that cannot write keeps trying. Meanwhile it locks a file, which needs no space, so that `down` can report it.
"""

import signal
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

from minik8s.cluster.directory.record_files import ClusterError, list_cluster_names
from minik8s.cluster.processes.failure_diagnosis import full_disk_message
from minik8s.cluster.processes.process_identity import parent_pid, wait_for_exit
from minik8s.cluster.processes.store_data_loss_guard import marker_file, unsaved_fork_error
from minik8s.cluster.processes.supervisor_state import read_state
from minik8s.kit.linux.file_trees import delete_tree
from minik8s.kit.process.advice import advised_command
from minik8s.kit.process.file_locks import hold_shared_lock, is_locked

_MEMBER = "store-0"  # A fork has only this member.
_RETRY_S = 1.0
# `stop_fork` waits in rounds, and looks after each whether the fork has failed to write.
_WAIT_S = 3 * _RETRY_S
_WAITS_MAX = 20


def save_until_done(directory: Path, write_member: Callable[[Path], None]) -> None:
    """Write the data of this fork, and retry until that succeeds or the fork is deleted."""
    marker = marker_file(directory, _MEMBER)
    with ExitStack() as lock:
        while marker.exists():
            try:
                write_member(directory / _MEMBER)
                return
            except FileExistsError:
                raise  # That data is not from an earlier try.
            except OSError:
                delete_tree(directory / _MEMBER)
                if not is_locked(marker):
                    lock.enter_context(hold_shared_lock(marker))
                time.sleep(_RETRY_S)


def stop_forks_of(snapshot: Path, data_directory: Path) -> None:
    """Stop the forks that would end with the process of a snapshot. Raises ClusterError if one cannot save its data."""
    state = read_state(snapshot)
    tasks = state.tasks if state else []
    parents = {task.process.pid for task in tasks if task.process and task.process.is_alive()}
    for name in list_cluster_names(data_directory):
        fork = read_state(data_directory / name)
        if fork and parent_pid(fork.supervisor.pid) in parents:
            try:
                stop_fork(data_directory / name, keeps_data=True)
            except ClusterError as error:
                raise ClusterError(f"snapshot {snapshot.name} is not deleted: {error}") from error


def stop_fork(directory: Path, *, keeps_data: bool) -> None:
    """Stop the cluster if it is a running fork. Raises ClusterError if its data shall be kept, and is not saved."""
    state = read_state(directory)
    if state is None or not state.is_fork or not state.supervisor.is_alive():
        return
    if not keeps_data:
        state.supervisor.kill(signal.SIGKILL)
        return

    unsaved = f"cluster {directory.name} is a fork, and its data is still only in memory"
    retry_advice = f"Then run {advised_command(directory, 'down')} again"
    if error := full_disk_message(directory):
        raise ClusterError(f"{unsaved}, because {error}. {retry_advice}")
    state.supervisor.kill(signal.SIGTERM)
    state.supervisor.kill(signal.SIGCONT)  # in case it is paused
    for _ in range(_WAITS_MAX):
        still_running = wait_for_exit([state.supervisor], _WAIT_S)
        if not still_running:
            if error := unsaved_fork_error(directory, _MEMBER):
                raise ClusterError(error)
            return
        if is_locked(marker_file(directory, _MEMBER)):
            raise ClusterError(f"{unsaved}, because it cannot write to {directory}: free some space. {retry_advice}")
    raise ClusterError(f"{unsaved}, because it has not ended yet: wait for it. {retry_advice}")
