"""Decides how each process of a running cluster gets the flags of a new plan. Pure.

Components that carry connections, or that pods wait for, take them while they run (kit/process/live_flags.py). Others
are restarted. No setting that can change in a running cluster concerns a store member or a container runtime.
"""

import signal
from collections.abc import Mapping, Sequence

import msgspec

from minik8s.cluster.processes.supervisor_state import SupervisedTask, SupervisorPlan
from minik8s.kit.process.retirement import RETIREMENT_SIGNAL

_LIVE_FLAGS = frozendict(
    apiserver=("machine-route",),
    scheduler=("machine-route",),
    ingress=("machine-route",),
    egress=("open-ports",),
    proxy=("forward", "forward-sources", "publish", "map-ports"),
    kubelet=("machine-paths", "node-mounts"),
    cloud=("instances",),
    dns=("hosts",),
)
_IGNORED_WITHOUT_ROOT = frozendict(controllers=("local-kubelets",))  # Only root's controllers run the driver of disks.

type _FlagsByProgram = Mapping[str, Sequence[str]]


class TaskChanges(msgspec.Struct, frozen=True):
    """What to do to the processes that are in the old plan and in the new one, by the names of their tasks."""

    new_flags: dict[str, dict[str, dict[str, str]]] = {}  # by task, program and flag
    restarts: dict[str, signal.Signals] = {}  # the signal that ends the process


def task_changes(earlier: Sequence[SupervisorPlan], plan: SupervisorPlan, *, is_root: bool) -> TaskChanges:
    """Return the changes for processes that may have the flags of any of the `earlier` plans."""
    live: _FlagsByProgram = _LIVE_FLAGS if is_root else {**_LIVE_FLAGS, **_IGNORED_WITHOUT_ROOT}
    old_tasks = [{task.name: task for task in old.tasks} for old in earlier]
    new_flags = {}
    restarts = {}
    for task in plan.tasks:
        others = [tasks[task.name] for tasks in old_tasks if task.name in tasks and tasks[task.name].args != task.args]
        if any(_fixed_flags(other, live) != _fixed_flags(task, live) for other in others):
            restarts[task.name] = _stop_signal(task)
        elif others:
            changed = [command for command in task.commands if any(command not in other.commands for other in others)]
            new_flags[task.name] = {
                program: _split_flags(args, live.get(program, ()))[0] for _, program, *args in changed
            }
    return TaskChanges(new_flags, restarts)


def live_flags_between(old: Sequence[str], new: Sequence[str]) -> dict[str, str] | None:
    """Return the flags that bring a running component from one command to another; None if it needs a restart."""
    _, program, *args = new
    live, fixed = _split_flags(args, _LIVE_FLAGS.get(program, ()))
    return live if _split_flags(old[2:], list(live))[1] == fixed else None


def _stop_signal(task: SupervisedTask) -> signal.Signals:
    programs = {program for _, program, *_ in task.commands}
    if "nodes" in programs or "standby" in programs:
        # On SIGTERM, simulated nodes stop their containers. A standby that leads loses its Lease with its lock.
        return signal.SIGKILL
    return RETIREMENT_SIGNAL if "ingress" in programs else signal.SIGTERM


def _fixed_flags(task: SupervisedTask, live: _FlagsByProgram) -> list[list[str]]:
    return [[program, *_split_flags(args, live.get(program, ()))[1]] for _, program, *args in task.commands]


def _split_flags(args: Sequence[str], live_flags: Sequence[str]) -> tuple[dict[str, str], list[str]]:
    """Return the last value of each of the `live_flags`, and the other arguments."""
    live = dict.fromkeys(live_flags, "")
    fixed = []
    words = iter(args)
    for word in words:
        flag, equals, value = word.removeprefix("--").partition("=")
        if word.startswith("--") and flag in live:
            live[flag] = value if equals else next(words)
        else:
            fixed.append(word)
    return live, fixed
