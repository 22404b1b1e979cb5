"""Hands a fault of connections or disks to the components that apply it, and waits until they have confirmed it."""

from collections.abc import Collection, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.faults.outage import SETTLE_S, FaultError, wait_until
from minik8s.cluster.processes.component_locks import applies_injected_faults, injected_faults_directory
from minik8s.cluster.processes.process_identity import is_paused
from minik8s.cluster.processes.supervisor_state import TaskState, read_state, restart_needed_error
from minik8s.kit.data import ids
from minik8s.kit.process.advice import advised_command
from minik8s.kit.process.network_fault_files import (
    InjectedFault,
    has_unread_notification,
    listening_names,
    publish_fault,
)
from minik8s.kit.time.polling import poll_until

_POLL_INTERVAL_S = 0.05


def require_listening_components(
    cluster: Cluster, directory: Path, fault: InjectedFault, *, wait_s: float = SETTLE_S
) -> None:
    """Raise FaultError if a component would ignore the fault. Those that are starting get `wait_s` to listen."""
    state = read_state(directory)
    if state and (error := restart_needed_error(state, directory)):
        raise FaultError(error)

    appliers = _applying_components(cluster, fault)
    poll_until(lambda: not _find_deaf_components(directory, appliers), timeout_s=wait_s, interval_s=_POLL_INTERVAL_S)
    if deaf := _find_deaf_components(directory, appliers):
        raise FaultError(f"{', '.join(deaf)} would ignore this fault: see {advised_command(directory, 'status')}")


@contextmanager
def apply_in_components(cluster: Cluster, directory: Path, fault: InjectedFault) -> Iterator[None]:
    """Let the components apply a fault during the block. It begins and ends when all that run have confirmed it."""
    faults_directory = injected_faults_directory(directory)
    file_name = ids.random_name_suffix(ids.system_random(), 8)
    appliers = _applying_components(cluster, fault)

    def is_confirmed() -> bool:
        """Whether all components have read the notification, except paused ones, which cannot."""
        waiting = {name for name in appliers if has_unread_notification(faults_directory, name)}
        processes = {task.name: task.process for task in _read_tasks(directory) if task.process}
        return all(name in processes and is_paused(processes[name]) for name in waiting)

    with ExitStack() as stack:
        stack.callback(wait_until, is_confirmed, "the components to end the fault")
        try:
            stack.enter_context(publish_fault(faults_directory, file_name, fault, appliers))
        except OSError as error:
            raise FaultError(f"cannot write the fault to {faults_directory}: {error.strerror}") from error
        wait_until(is_confirmed, "the components to apply the fault")
        yield


def _applying_components(cluster: Cluster, fault: InjectedFault) -> frozenset[str]:
    """Return who applies a fault. For a simulated node, the processes that simulate nodes do."""
    if cluster.engine == "fake" and not fault.appliers.isdisjoint(cluster.node_names):
        return fault.appliers.difference(cluster.node_names).union(cluster.node_agents)
    return fault.appliers


def _find_deaf_components(directory: Path, names: Collection[str]) -> list[str]:
    """Return those of the components that run without listening for faults."""
    listening = listening_names(injected_faults_directory(directory))
    tasks = [task for task in _read_tasks(directory) if task.name in names and task.name not in listening]
    return [task.name for task in tasks if _should_listen(task)]


def _should_listen(task: TaskState) -> bool:
    """Whether a component must be listening now. A standby, or one without a process, reads the faults at its start."""
    is_running = task.process is not None and task.process.is_alive() and not is_paused(task.process)
    is_standby = task.command[:2] == ["minik8s", "standby"]
    return is_running and not is_standby and applies_injected_faults(task.name)


def _read_tasks(directory: Path) -> list[TaskState]:
    state = read_state(directory)
    return state.tasks if state else []
