"""Hands new flags to the processes of a running cluster (kit/process/live_flags.py)."""

from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path

import msgspec

from minik8s.cluster.processes.component_locks import health_mark_path
from minik8s.cluster.processes.process_identity import Process
from minik8s.cluster.processes.supervisor_state import SupervisorPlan, read_state
from minik8s.cluster.startup.wait_until_ready import StartupError
from minik8s.kit.linux import durable_files
from minik8s.kit.process import live_flags


def send_flags(
    new_flags: Mapping[str, Mapping[str, Mapping[str, str]]], directory: Path, plan: SupervisorPlan
) -> Callable[[], bool]:
    """Write flags by task and program, after the supervisor has taken the plan. Returns the condition to wait for."""
    files = {name: live_flags.flags_file(health_mark_path(directory, name)) for name in new_flags}
    for name, flags in new_flags.items():
        durable_files.replace_file(files[name], msgspec.json.encode(flags), is_synced=False)
    return partial(_have_taken_flags, files, directory, plan)


def task_processes(directory: Path, plan: SupervisorPlan) -> dict[str, Process]:
    """Return the process of each task that has one. Raises StartupError."""
    state = read_state(directory)
    if state is None:
        raise StartupError("the cluster was stopped meanwhile")
    by_component = {task.name: task.process for task in state.tasks}
    return {task.name: process for task in plan.tasks if (process := by_component.get(task.component_names[0]))}


def _have_taken_flags(files: dict[str, Path], directory: Path, plan: SupervisorPlan) -> bool:
    """Whether no process has a file of flags left. Those that have one get the signal to read it."""
    processes = task_processes(directory, plan)
    waiting = False
    for name, file in files.items():
        if name not in processes:  # It gets the flags when it starts.
            file.unlink(missing_ok=True)
        elif file.exists():
            processes[name].kill(live_flags.SIGNAL)
            waiting = True
    return not waiting
