"""Reads which components of a running cluster have a process, and which ones a fault of any program holds."""

from collections.abc import Iterable
from pathlib import Path

from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.faults.outage import FaultError
from minik8s.cluster.processes.component_locks import (
    injected_faults_directory,
    is_locked,
    no_restart_lock_path,
)
from minik8s.cluster.processes.other_machines import not_running_error
from minik8s.cluster.processes.process_identity import Process, is_paused
from minik8s.cluster.processes.supervisor_state import TaskState, read_state
from minik8s.kit.process.network_fault_files import (
    InjectedFault,
    listening_names,
    read_injected_faults,
)


class ComponentStates:
    """The current states of a cluster's components. Each call reads them anew from the cluster's directory."""

    def __init__(self, cluster: Cluster, directory: Path) -> None:
        self._cluster = cluster
        self._directory = directory
        self._faults_directory = injected_faults_directory(directory)

    def read_tasks(self) -> list[TaskState]:
        """Return the supervisor's tasks. Raises FaultError if the cluster does not run."""
        state = read_state(self._directory)
        if state is None or not state.supervisor.is_alive():
            raise FaultError(not_running_error(self._cluster.name, self._directory))
        return state.tasks

    def names(self) -> list[str]:
        """Return the names of all components. Raises FaultError if the cluster does not run."""
        return [task.name for task in self.read_tasks()]

    def named_clients(self) -> list[str]:
        """Return the programs that faults of connections can hit, although they are not components."""
        components = set(self.names())
        return [name for name in listening_names(self._faults_directory) if name not in components]

    def processes(self, names: Iterable[str]) -> dict[str, Process]:
        """Return the processes of those of the components that run."""
        tasks = [task for task in self._last_known_tasks() if task.name in names]
        return {task.name: task.process for task in tasks if task.process and task.process.is_alive()}

    def held(self) -> list[str]:
        """Return the components that any program keeps down, paused or cut off."""
        cut = [name for name in self.names() if self.is_cut(name)]
        return [*self.stopped(), *cut]

    def stopped(self) -> list[str]:
        """Return the components that any program keeps down or paused."""
        return [task.name for task in self._last_known_tasks() if self.is_kept_down(task.name) or _is_task_paused(task)]

    def is_kept_down(self, name: str) -> bool:
        return is_locked(no_restart_lock_path(self._directory, name))

    def is_cut(self, name: str) -> bool:
        return any(fault.kind == "cut" and name in fault.targets for fault in self.injected_faults())

    def is_down_paused_or_cut(self, task: TaskState) -> bool:
        return task.process is None or is_paused(task.process) or self.is_cut(task.name)

    def injected_faults(self) -> Iterable[InjectedFault]:
        """Return the faults of connections and disks that any program holds."""
        return read_injected_faults(self._faults_directory)

    def _last_known_tasks(self) -> list[TaskState]:
        state = read_state(self._directory)
        return state.tasks if state else []


def _is_task_paused(task: TaskState) -> bool:
    return task.process is not None and is_paused(task.process)
