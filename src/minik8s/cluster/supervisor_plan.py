"""Creates the plan for a cluster's supervisor, and updates a running cluster after a change of its record."""

import os
import signal
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path

import msgspec

from minik8s.cluster.clients import health
from minik8s.cluster.directory import node_record
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.machines import node_components
from minik8s.cluster.plan import components
from minik8s.cluster.plan.tasks import STAGE_STORE, apply_extra_config
from minik8s.cluster.processes import supervisor_state
from minik8s.cluster.processes.namespaces import OUTSIDE_FILE
from minik8s.cluster.processes.process_identity import Process, stop_processes
from minik8s.cluster.processes.supervisor import GRACE_S
from minik8s.cluster.processes.supervisor_state import SupervisedTask, SupervisorPlan, SupervisorState, read_state
from minik8s.cluster.startup.wait_until_ready import StartupError, wait_for
from minik8s.kit.process.advice import advised_command
from minik8s.kit.time.clock import SystemClock
lazy from minik8s.cluster.changes.new_flags import send_flags
lazy from minik8s.cluster.changes.task_changes import live_flags_between

_APPLY_TIMEOUT_S = 30.0


def build_supervisor_plan(
    cluster: Cluster, directory: Path, supervisor: int, *, follow_parent: bool = False
) -> SupervisorPlan:
    """Return the plan for the supervisor with this pid."""
    full_plan = components.build_cluster_plan(
        cluster,
        directory,
        ClusterCertificates(cluster, directory / "pki"),
        follow_parent=follow_parent,
        host_network=str(directory / OUTSIDE_FILE) if cluster.is_rootless else f"/proc/{supervisor}/ns/net",
    )
    node = node_record.load(directory)
    if node is None:
        return full_plan
    return _with_node_tasks(full_plan, node, cluster, directory)


def without_pods(plan: SupervisorPlan) -> SupervisorPlan:
    """Return a plan without the processes of kubelets and schedulers, so that no pod starts or gets a node."""
    tasks = [task for task in plan.tasks if not any(map(starts_pods, task.component_names))]
    return msgspec.structs.replace(plan, tasks=tasks)


def starts_pods(component: str) -> bool:
    """Whether a component is a kubelet or a scheduler."""
    return component.startswith(("kubelet-", "scheduler"))


def _with_node_tasks(
    full_plan: SupervisorPlan, node: node_record.NodeRecord, cluster: Cluster, directory: Path
) -> SupervisorPlan:
    """Return the plan of a machine that is also a node. Components that both need run once, with the node's flags."""
    serving = ClusterCertificates(cluster, directory / "pki").control_plane_node_identity()
    node_tasks = [
        _add_health_port(task, cluster)
        for task in node_components.build_node_tasks(node, directory, cluster.api_servers, serving)
    ]
    names = {task.name for task in node_tasks}
    tasks = [task for task in full_plan.tasks if task.name not in names]
    tasks += apply_extra_config(node_tasks, cluster.extra_config)
    (host,) = full_plan.networks
    host = msgspec.structs.replace(host, commands=[*host.commands, node_components.blackhole_route(node)])
    return msgspec.structs.replace(full_plan, tasks=tasks, networks=[host])


def _add_health_port(task: SupervisedTask, cluster: Cluster) -> SupervisedTask:
    """Add the health port from the record to a task, if there is one."""
    port = cluster.ports.get(f"{task.name}/health")
    return msgspec.structs.replace(task, args=[*task.args, "--health-port", str(port)]) if port else task


def apply_plan(cluster: Cluster, directory: Path) -> None:
    """Update a running cluster to its record: start new components, and stop those that were removed.

    Raises StartupError, OSError.
    """
    before = read_state(directory)
    if before is None or not before.supervisor.is_alive():
        raise StartupError(f"cluster {cluster.name} is not running: {advised_command(directory, 'up')}")
    if before.successor:
        upgrade = advised_command(directory, "upgrade")
        raise StartupError(f"an upgrade of cluster {cluster.name} was interrupted: continue it with {upgrade}")
    if error := other_environment_error(before, directory):
        raise StartupError(error)

    new_plan = build_supervisor_plan(cluster, directory, before.supervisor.pid)
    if before.release != supervisor_state.own_release():
        new_plan = msgspec.structs.replace(new_plan, tasks=[_run_by_installed_release(task) for task in new_plan.tasks])
    supervisor_state.send_new_plan(directory, new_plan)
    names = {name for task in new_plan.tasks for name in task.component_names}

    def is_applied() -> bool:
        state = read_state(directory)
        return state is not None and {task.name for task in state.tasks} == names

    wait = partial(
        wait_for,
        directory=directory,
        is_supervised=before.supervisor.is_alive,
        wait_s=_APPLY_TIMEOUT_S,
        clock=SystemClock(),
        concerns=lambda component: False,
    )
    wait(is_applied, "the supervisor to apply the new plan")
    if cluster.is_rootless:
        wait(_update_proxy(before, new_plan, cluster, directory), "the proxy to use the new ports")
    removed: list[Process] = [task.process for task in before.tasks if task.process and task.name not in names]
    stop_processes(removed, GRACE_S)


def _update_proxy(
    state: SupervisorState, plan: SupervisorPlan, cluster: Cluster, directory: Path
) -> Callable[[], bool]:
    """Give the proxy for connections from this machine the flags of a plan. Returns the condition to wait for.

    A restart resets the connections at all published ports, so it is only for flags that the proxy cannot take.
    """
    (old,) = (task for task in state.tasks if task.name == "proxy")
    (new,) = (task for task in plan.tasks if "proxy" in task.component_names)
    if old.process is None or old.command == new.command_of("proxy"):
        return lambda: True
    flags = live_flags_between(old.command, new.command_of("proxy"))
    if flags and state.networks is not None and state.release == supervisor_state.own_release():
        return send_flags({new.name: {"proxy": flags}}, directory, plan)
    old.process.kill(signal.SIGTERM)
    return partial(_is_restarted_and_ready, "proxy", old.process, cluster, directory)


def other_environment_error(state: SupervisorState, directory: Path) -> str:
    """Return the error if the supervisor could not start the components of a plan of this release; otherwise "".

    A supervisor starts components with its own Python. Only if that is also the Python of this process is it known to
    find this release, whose flags the plan has. Call this before the record changes.
    """
    if error := supervisor_state.restart_needed_error(state, directory):
        return error
    if state.release == supervisor_state.own_release():
        return ""
    python = _python_of(state.supervisor)
    if python is None or _is_own_python(python):
        return ""
    return (
        f"cluster {directory.name} runs minik8s {state.release} from the environment of {python}, "
        f"and this is {supervisor_state.own_release()}: use that environment, or move the cluster to this one with "
        f"{advised_command(directory, 'upgrade')}"
    )


def _python_of(supervisor: Process) -> Path | None:
    """Return the path by which a supervisor's Python was started; None if the supervisor has ended."""
    try:
        program, _, _ = Path(f"/proc/{supervisor.pid}/cmdline").read_bytes().partition(b"\0")
    except OSError:
        return None
    return Path(os.fsdecode(program)) if program else None


def _is_own_python(python: Path) -> bool:
    """Whether a path leads to the environment of this process. Virtual environments link to the same program."""
    own_python = Path(sys.executable)
    return python.parent.resolve() == own_python.parent.resolve() and python.resolve() == own_python.resolve()


def _run_by_installed_release(task: SupervisedTask) -> SupervisedTask:
    """Return the task for the supervisor of another release, whose own modules may not know the flags of this one.

    Store members keep their release until `minik8s upgrade`, because a newer format of their data cannot be undone.
    """
    if task.stage == STAGE_STORE:
        return task
    return msgspec.structs.replace(task, uses_new_interpreter=True, uses_fork_server=False)


def _is_restarted_and_ready(component: str, old: Process | None, cluster: Cluster, directory: Path) -> bool:
    state = read_state(directory)
    tasks = state.tasks if state else []
    process = next((task.process for task in tasks if task.name == component), None)
    return process not in (None, old) and health.check_readyz(cluster.ports[f"{component}/health"]) == "ok"
