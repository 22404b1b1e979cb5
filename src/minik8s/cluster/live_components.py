"""Brings the networks and the processes of a running cluster to its record, during a change (live_change.py)."""

from collections.abc import Callable, Container
from pathlib import Path
from typing import Protocol

from minik8s.cluster.changes.new_flags import send_flags, task_processes
from minik8s.cluster.changes.task_changes import task_changes
from minik8s.cluster.clients import health
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.plan import network
from minik8s.cluster.processes.process_identity import Process, stop_processes
from minik8s.cluster.processes.supervisor import GRACE_S
from minik8s.cluster.processes.supervisor_state import SupervisorPlan, SupervisorState, read_state, send_new_plan
from minik8s.cluster.startup.wait_until_ready import StartupError
from minik8s.cluster.supervisor_plan import build_supervisor_plan
from minik8s.kit.linux.privileges import has_id_of_machine_root
from minik8s.kit.process.file_locks import is_locked


class Waiter(Protocol):
    """Waits until a condition holds. Raises StartupError, at once if one of the `required` components keeps failing."""

    def __call__(self, is_reached: Callable[[], bool], description: str, required: Container[str] = ()) -> None: ...


def update_components(cluster: Cluster, directory: Path, wait: Waiter) -> None:
    """Start and stop components, and give the others their new flags. It can be repeated. Raises StartupError."""
    before = _running_state(directory)
    certificates = ClusterCertificates(cluster, directory / "pki")
    for node in cluster.node_names[min(state.nodes for state in cluster.possible_states) :]:
        certificates.node_identity(node)  # The plan names only the directory of those of simulated nodes.
    if cluster.has_networks:
        network.write_node_cni_configs(cluster, directory)
    plan = build_supervisor_plan(cluster, directory, before.supervisor.pid)
    states = [state for state in cluster.possible_states if state.live_settings != cluster.live_settings]
    earlier = [build_supervisor_plan(state, directory, before.supervisor.pid) for state in states]
    changes = task_changes(earlier, plan, is_root=has_id_of_machine_root())

    _wait_for_former_runtimes(cluster, before, directory, wait)
    send_new_plan(directory, plan)
    wait(lambda: _has_plan(directory, plan, before), "the supervisor to apply the new plan")

    # From now on, a process that starts has the new flags.
    have_taken_flags = send_flags(changes.new_flags, directory, plan)
    processes = task_processes(directory, plan)
    ended = {name: processes[name] for name in changes.restarts if name in processes}
    for name, process in ended.items():
        process.kill(changes.restarts[name])
    wait(have_taken_flags, "the components to take their new flags")
    for name, process in ended.items():
        _wait_for_restart(name, process, cluster, directory, plan, wait)

    names = {name for task in plan.tasks for name in task.component_names}
    removed = [task for task in before.tasks if task.name not in names and not task.name.startswith("runtime-")]
    stop_processes({task.process for task in removed if task.process}, GRACE_S)
    _wait_for_former_runtimes(cluster, _running_state(directory), directory, wait)


def _running_state(directory: Path) -> SupervisorState:
    state = read_state(directory)
    if state is None:
        raise StartupError("the cluster was stopped meanwhile")
    return state


def _wait_for_former_runtimes(cluster: Cluster, state: SupervisorState, directory: Path, wait: Waiter) -> None:
    """Wait until the runtimes of removed nodes have given their containers the grace periods."""
    supervised = {task.name for task in state.tasks}
    runtimes = {agent for each in cluster.possible_states for agent in each.node_agents if agent.startswith("runtime-")}
    locks = [directory / runtime / "lock" for runtime in runtimes - supervised]
    wait(lambda: not any(is_locked(lock, exclusively=True) for lock in locks), "the containers of removed nodes to end")


def _has_plan(directory: Path, plan: SupervisorPlan, before: SupervisorState) -> bool:
    state = _running_state(directory)
    if state.network_error and state.refused_plans > before.refused_plans:
        raise StartupError(state.network_error)
    commands = {name: task.command_of(name) for task in plan.tasks for name in task.component_names}
    return {task.name: task.command for task in state.tasks} == commands


def _wait_for_restart(
    name: str, old: Process, cluster: Cluster, directory: Path, plan: SupervisorPlan, wait: Waiter
) -> None:
    certificates = ClusterCertificates(cluster, directory / "pki")
    (task,) = (task for task in plan.tasks if task.name == name)

    # The user may have moved a health port, which cannot be checked then.
    moved = {key.removesuffix(".health-port") for key in cluster.extra_config}
    checked = [part for part in task.component_names if part.partition("-")[0] not in moved]

    def is_restarted() -> bool:
        process = task_processes(directory, plan).get(name)
        if process is None or process == old:
            return False
        return all(health.check_component_health(cluster, certificates, part, process.pid) == "ok" for part in checked)

    wait(is_restarted, f"the component {name} to restart", task.component_names)
