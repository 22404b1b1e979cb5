"""Injects faults into the components of a running cluster: kill, pause, restart, cut.

For `minik8s fault` and minik8s.testing. A target is a component (`store-1`), all components of a kind (`apiserver`), a
node with its pods (`node-1`), or the store's `leader`. Every fault ends with its context. All except a pause also end
if this process is killed; `resume` ends a pause.
"""

import signal
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from math import inf
from pathlib import Path
from threading import Event
from time import sleep

import msgspec

from minik8s.cluster.clients import health
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.faults.outage import FaultError, Outage, OutageProbe, wait_until
from minik8s.cluster.faults.schedule import ScheduledFault, generate_schedule
from minik8s.cluster.faults.split_processes import components_sharing_process, split_shared_processes
from minik8s.cluster.processes.component_locks import (
    hold_shared_lock,
    is_locked,
    no_restart_lock_path,
    partition_lock_path,
)
from minik8s.cluster.processes.leftover_resources import find_container_processes
from minik8s.cluster.processes.process_identity import Process, is_paused
from minik8s.cluster.processes.supervisor_state import TaskState, read_state
from minik8s.kit.time.clock import SystemClock

LEADER = "leader"
_LOCK_CHECK_S = 0.05  # The fault relay holds the lock of a partition for a moment when it checks it.


def target_components(target: str, names: Sequence[str]) -> list[str]:
    """Return the components that a target names, except for the leader. Raises FaultError."""
    if target in names:
        return [target]
    if target in _component_kinds(names):
        return [name for name in names if name.startswith(f"{target}-")]
    if target in _node_names(names):
        return [name for name in names if name.endswith(f"-{target}")]
    raise FaultError(f"there is no target {target!r}; there are {', '.join(list_fault_targets(names))}")


def list_fault_targets(names: Sequence[str]) -> list[str]:
    """Return all targets in a cluster with these components."""
    return list(dict.fromkeys([LEADER, *_component_kinds(names), *_node_names(names), *names]))


def _component_kinds(names: Sequence[str]) -> list[str]:
    return sorted({name.partition("-")[0] for name in names})


def _node_names(names: Sequence[str]) -> list[str]:
    return [name.removeprefix("kubelet-") for name in names if name.startswith("kubelet-")]


def can_be_healthy_despite_faults(names: Collection[str], cluster: Cluster, hit: Collection[str]) -> bool:
    """Whether these components can be healthy, and writes succeed, while the components `hit` have a fault."""
    members = {*cluster.store_names, *cluster.others}
    if members and 2 * len(members.intersection(hit)) >= len(members):
        return False  # No majority of the store is left.
    return members.issuperset(names) or not set(cluster.apiserver_names).issubset(hit)


def needs_separate_processes(
    target: str, names: Sequence[str], cluster: Cluster, sharing: Collection[str], unwell: Collection[str]
) -> bool:
    """Whether the components `sharing` a process need separate ones before a fault of `target`.

    They do if the fault hits one of them, or if they could not become healthy in new processes during it. `unwell` are
    components with another fault.
    """
    try:
        hit = target_components(target, names)
    except FaultError:
        # Standby instances exist only beside separate processes.
        return any(target in cluster.elected(kind) for kind in ("scheduler", "controllers", "cloud"))
    return not set(sharing).isdisjoint(hit) or not can_be_healthy_despite_faults(sharing, cluster, {*hit, *unwell})


class _AffectedComponents(msgspec.Struct, frozen=True):
    """The components that a fault affects, with their processes."""

    names: list[str]
    processes: list[Process]
    title: str  # as messages call them

    def send_signal(self, number: signal.Signals) -> None:
        for process in self.processes:
            process.kill(number)


class ClusterFaultInjector:
    """Injects faults into a running cluster. Raises FaultError if a target does not exist or does not recover."""

    def __init__(self, cluster: Cluster, directory: Path) -> None:
        self._cluster, self._directory = cluster, directory
        self._certificates = ClusterCertificates(cluster, directory / "pki")
        self._probe = OutageProbe(cluster, directory)
        self._lasting: list[_AffectedComponents] = []
        self._unwell: list[tuple[_AffectedComponents, bool]] = []
        """Components whose fault has ended, and whether they get new processes."""

    def kill(self, target: str) -> Outage:
        """Kill a component (SIGKILL). The supervisor restarts it at once. Returns when writes succeed again."""
        victims = self._resolve_target(target)
        can_write = self._can_recover_despite_faults(victims)
        with self._probe.measure_outage(f"killed {victims.title}", victims.names, can_write=can_write) as outage:
            victims.send_signal(signal.SIGKILL)
            outage.begin()
        return outage

    def restart(self, target: str) -> list[str]:
        """Restart components one after the other (SIGTERM), each when the previous one is healthy. Returns their
        names."""
        names = self._resolve_target(target).names
        for name in names:
            victims = self._resolve_target(name)
            victims.send_signal(signal.SIGTERM)
            self._wait_until_healthy(victims, is_new=True)
        return names

    def resume(self, target: str) -> list[str]:
        """Resume components that are still paused. Returns their names.

        `leader` means the paused store members, because a paused leader has a successor.
        """
        if target == LEADER:
            members = self._component_processes(self._cluster.store_names)
            names = [name for name, process in members.items() if is_paused(process)]
            if not names:
                raise FaultError("no store member is paused")
            return [name for each in names for name in self.resume(each)]
        victims = self._resolve_target(target, is_hit=False)
        victims.send_signal(signal.SIGCONT)
        return victims.names

    @contextmanager
    def killed(self, target: str) -> Iterator[Outage]:
        """Kill a component, and keep it stopped until the context ends. Then wait until it is healthy."""
        victims = self._resolve_target(target)
        with (
            self._measure_and_await_recovery("killed", victims, is_new=True) as outage,
            self._hold_component_locks(victims, no_restart_lock_path),
        ):
            victims.send_signal(signal.SIGKILL)
            outage.begin()
            yield outage

    @contextmanager
    def keep_paused(self, target: str) -> Iterator[Outage]:
        """Freeze a component until the context ends: connections stay open, but it does not respond."""
        victims = self._resolve_target(target)
        with self._measure_and_await_recovery("paused", victims) as outage:
            try:
                victims.send_signal(signal.SIGSTOP)
                outage.begin()
                yield outage
            finally:
                victims.send_signal(signal.SIGCONT)

    @contextmanager
    def keep_partitioned(self, target: str) -> Iterator[Outage]:
        """Cut a store member off from the other members, or an API server from the store."""
        victims = self._resolve_target(target)
        if not self._cluster.links:
            raise FaultError(
                f"cluster {self._cluster.name} does not support partitions: make one with minik8s up --fault-injection"
            )
        if unsupported := [name for name in victims.names if not name.startswith(("store-", "apiserver-"))]:
            raise FaultError(f"only links of stores and API servers can be cut, not of {', '.join(unsupported)}")
        with (
            self._measure_and_await_recovery("cut off", victims) as outage,
            self._hold_component_locks(victims, partition_lock_path),
        ):
            outage.begin()
            yield outage

    def run_schedule(self, seed: int, over: Event, lasts_s: float = inf) -> Iterator[str]:
        """Inject the faults of a schedule, until `over` is set. Yields a line for each fault that has ended."""
        clock = SystemClock()
        started_s = clock.monotonic_s()
        for step in generate_schedule(self._cluster, seed):
            if step.at_s + step.lasts_s > lasts_s or over.wait(max(0.0, started_s + step.at_s - clock.monotonic_s())):
                return
            yield f"{step}: {self._inject_scheduled_fault(step, over)}"

    def _inject_scheduled_fault(self, step: ScheduledFault, over: Event) -> str:
        if step.verb == "restart":
            return f"restarted {', '.join(self.restart(step.target))}"
        fault = {"kill": self.killed, "pause": self.keep_paused, "cut": self.keep_partitioned}[step.verb]
        with fault(step.target) as outage:
            over.wait(step.lasts_s)
        return str(outage)

    def _resolve_target(self, target: str, *, is_hit: bool = True) -> _AffectedComponents:
        """Find the processes of a target, once each component has one. Before a fault (`is_hit`) that concerns
        components in a shared process, these get separate processes."""
        tasks = self._read_task_states()
        note = ""
        if target == LEADER:
            member = self._probe.wait_for_leader()
            target, note = member.name, f", leader of term {member.term}"
        sharing = components_sharing_process(self._directory) if is_hit else []
        # Other programs may have injected faults, too.
        unwell = [task.name for task in tasks if self._is_down_paused_or_cut(task)] if sharing else []
        if sharing and needs_separate_processes(target, [task.name for task in tasks], self._cluster, sharing, unwell):
            split_shared_processes(self._directory, self._certificates)
            tasks = self._read_task_states()
        names = target_components(target, [task.name for task in tasks])
        processes: dict[str, Process] = {}

        def all_run() -> bool:
            processes.update(self._component_processes(names))
            return len(processes) == len(names)

        wait_until(all_run, f"a process of {target}")
        title = ", ".join(f"{name} (pid {process.pid})" for name, process in processes.items()) + note
        pods = find_container_processes(self._directory, target) if f"runtime-{target}" in names else []
        return _AffectedComponents(names, [*processes.values(), *pods], title)

    def _read_task_states(self) -> list[TaskState]:
        state = read_state(self._directory)
        if state is None or not state.supervisor.is_alive():
            raise FaultError(f"cluster {self._cluster.name} is not running: minik8s up")
        return state.tasks

    def _is_down_paused_or_cut(self, task: TaskState) -> bool:
        return (
            task.process is None
            or is_paused(task.process)
            or is_locked(partition_lock_path(self._directory, task.name))
        )

    def _component_processes(self, names: Iterable[str]) -> dict[str, Process]:
        state = read_state(self._directory)
        tasks = state.tasks if state else []
        return {t.name: t.process for t in tasks if t.name in names and t.process and t.process.is_alive()}

    @contextmanager
    def _hold_component_locks(self, victims: _AffectedComponents, file: Callable[[Path, str], Path]) -> Iterator[None]:
        with ExitStack() as held:
            for name in victims.names:
                held.enter_context(hold_shared_lock(file(self._directory, name)))
            yield

    @contextmanager
    def _measure_and_await_recovery(
        self, what: str, victims: _AffectedComponents, *, is_new: bool = False
    ) -> Iterator[Outage]:
        """Measure the effect of a fault, and wait at its end until all components are healthy.

        Components that cannot recover because of another fault are checked at the end of that fault.
        """
        can_write = self._can_recover_despite_faults(victims)
        with self._probe.measure_outage(f"{what} {victims.title}", victims.names, can_write=can_write) as outage:
            self._lasting.append(victims)
            try:
                yield outage
            finally:
                self._lasting.remove(victims)
                self._unwell.append((victims, is_new))
                for ended in [each for each in self._unwell if self._can_become_healthy(each[0])]:
                    self._unwell.remove(ended)
                    self._wait_until_healthy(ended[0], is_new=ended[1])

    def _can_become_healthy(self, victims: _AffectedComponents) -> bool:
        has_other_fault = any(name in victims.names for fault in self._lasting for name in fault.names)
        if has_other_fault or any(map(self._is_cut_by_any_program, victims.names)):
            return False
        return self._can_recover_despite_faults(victims)

    def _is_cut_by_any_program(self, name: str) -> bool:
        path = partition_lock_path(self._directory, name)
        if not is_locked(path):
            return False
        sleep(_LOCK_CHECK_S)
        return is_locked(path)

    def _can_recover_despite_faults(self, victims: _AffectedComponents) -> bool:
        return can_be_healthy_despite_faults(
            victims.names, self._cluster, [name for fault in self._lasting for name in fault.names]
        )

    def _wait_until_healthy(self, victims: _AffectedComponents, *, is_new: bool) -> None:
        """Wait until the /readyz of each component succeeds; with `is_new`, in new processes."""

        def all_well() -> bool:
            processes = self._component_processes(victims.names)
            if len(processes) < len(victims.names) or (is_new and set(processes.values()) & set(victims.processes)):
                return False
            return all(
                health.check_component_health(self._cluster, self._certificates, name, process.pid) == "ok"
                for name, process in processes.items()
            )

        wait_until(all_well, f"{', '.join(victims.names)} to be healthy again")
