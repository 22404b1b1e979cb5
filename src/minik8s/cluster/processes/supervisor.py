"""The supervisor of a cluster: imports the modules of components, forks a process for each, and restarts them.

It reads its plan from standard input, writes its state to the cluster's directory, and stops the cluster on SIGTERM. On
SIGUSR1 it reads a new plan from a file there (supervisor_state.py). It consists of blocking code and never starts a
thread, an event loop or gRPC. So it can fork at any time, and a restart is as fast as the first start. It imports the
modules of one component and forks it before the next one, so the store elects a leader while other modules are
imported. API servers are started by the fork server (fork_server.py). The supervisor itself never leaves the machine's
namespaces, so it can run one cluster after the other.

Another version of minik8s may be installed at any time, so nothing is imported after the start. A task whose modules
are not loaded, because the fork server has ended or because it is periodic, runs in a new interpreter.
"""

import contextlib
import fcntl
import gc
import os
import signal
import sys
import threading
import time
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import msgspec

from minik8s.cluster.processes.child import (
    PR_SET_CHILD_SUBREAPER,
    PR_SET_PDEATHSIG,
    fork_for_supervisor,
    prctl,
    preload_modules,
    run_component_in_child,
)
from minik8s.cluster.processes.component_locks import health_mark_path, is_locked, no_restart_lock_path
from minik8s.cluster.processes.component_process import ComponentProcess
from minik8s.cluster.processes.fork_server import ForkServer, can_use_fork_server
from minik8s.cluster.processes.logs import LOG_BYTES_MAX, prepare_log, rotate_large_logs
from minik8s.cluster.processes.namespaces import OUTSIDE, NetworkNamespace, NetworkNamespaces
from minik8s.cluster.processes.network_changes import apply_network_changes, network_changes
from minik8s.cluster.processes.process_identity import Process, child_pids, find_process
from minik8s.cluster.processes.rootless_surroundings import (
    RootlessSurroundings,
    create_surroundings,
    inherit_surroundings,
)
from minik8s.cluster.processes.signals import next_signal
from minik8s.cluster.processes.supervisor_handover import SupervisorHandover, inherit_network_namespaces
from minik8s.cluster.processes.supervisor_pool import LOCK_FILE
from minik8s.cluster.processes.supervisor_state import (
    GENERATION,
    PLAN_FILE,
    STATE_FILE,
    SUCCESSOR_FILE,
    SupervisedTask,
    SupervisorPlan,
    SupervisorState,
    create_state_directories,
    log_path,
    own_release,
    read_state,
    reserve_host_wide_name,
)
from minik8s.kit.crypto.lazy_trust_store import import_aiohttp_with_lazy_ca_load
from minik8s.kit.linux import durable_files
from minik8s.kit.process import lazy_packages
from minik8s.kit.process.errors import StartError
from minik8s.kit.process.health_mark import take_health_mark
from minik8s.kit.process.log import configure, get_logger
from minik8s.kit.rootless import id_mappings
from minik8s.kit.rootless.rootless_namespaces import RootlessNamespaces
from minik8s.kit.time.clock import Clock, SystemClock
from minik8s.node.runtime.shutdown_files import GRACE_S_MAX

log = get_logger("minik8s.supervisor")

SIGNALS = {signal.SIGCHLD, signal.SIGUSR1, signal.SIGTERM, signal.SIGINT, signal.SIGHUP}

GRACE_S = 10.0  # between SIGTERM and SIGKILL, for each stage
RUNTIME_GRACE_S = GRACE_S_MAX + GRACE_S  # for the stage that stops containers
LOG_CHECK_S = 10.0
DIRECTORY_CHECK_S = 1.0
HELD_CHECK_S = 0.05
PREDECESSOR_CHECK_S = 0.2
# A command that asks whether the cluster runs has the lock for a moment (other_machines.py).
_LOCK_ATTEMPTS = 10
_LOCK_RETRY_S = 0.05
_STOP_CHECK_S = 0.2


@dataclass(slots=True)
class Supervisor:
    """Runs the components of a SupervisorPlan until a signal stops it. All waiting is in `next_signal`."""

    plan: SupervisorPlan
    parent: int  # the process that started this one
    fork_server: ForkServer | None = None
    clock: Clock = field(default_factory=SystemClock)
    # A slot holds the current process of one task of the plan, and its restarts.
    _slots: list[ComponentProcess] = field(default_factory=list)
    _held_fds: list[int] = field(default_factory=list)  # of locks and namespaces; children close them
    _namespaces: NetworkNamespaces = field(default_factory=NetworkNamespaces)
    _networks: list[NetworkNamespace] = field(default_factory=list)  # how those are configured
    _network_errors: list[str] = field(default_factory=list)  # for which new plans were refused
    _rootless: RootlessSurroundings | None = None
    _handover: SupervisorHandover | None = None
    _is_state_written: bool = True
    _lock: os.stat_result | None = None  # of the file that this process has locked

    @property
    def directory(self) -> Path:
        return Path(self.plan.directory)

    def run(self) -> None:
        """Start all components, restart those that exit, and finally stop all. Raises StartError if another supervisor
        runs."""
        self._slots = [ComponentProcess(task) for task in self.plan.tasks]
        if self.plan.predecessor:
            self._handover = SupervisorHandover(self.directory, self.plan.predecessor)
            if not self._handover.become_only_successor():
                return
        else:
            self._lock_cluster_directory()
            self._reserve_host_wide_names()
        # Adopt the children of a killed container runtime, so that no process outlives the cluster.
        prctl(PR_SET_CHILD_SUBREAPER, 1)
        self._create_namespaces()

        signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
        # An earlier plan may have set this differently.
        prctl(PR_SET_PDEATHSIG, signal.SIGTERM if self.plan.follow_parent else 0)
        if self.plan.follow_parent and os.getppid() != self.parent:
            return  # The parent has already ended, so there will be no signal.

        try:
            self._start_all()
            self._write_state()
            assert threading.active_count() == 1, "an import started a thread: forking is no longer safe"
            self._run_supervision_loop()
        finally:
            self._stop_all_components()
            if not self._is_directory_removed():
                self._state_file.unlink(missing_ok=True)
            for fd in self._held_fds:
                os.close(fd)  # Releases the lock, which shows that everything has ended.

    @property
    def _state_file(self) -> Path:
        return self.directory / (SUCCESSOR_FILE if self._handover else STATE_FILE)

    def _create_namespaces(self) -> None:
        """Create the namespaces in which components run. Raises StartError, OSError."""
        plan = self.plan
        if plan.networks or plan.predecessor:
            id_mappings.add_sbin_to_path()  # Nodes need nft.
        if plan.predecessor:
            state = read_state(self.directory)
            fds = (state and state.networks) or {}
            self._namespaces.fds, self._held_fds = inherit_network_namespaces(plan.predecessor.pid, plan.places, fds)
            self._rootless = inherit_surroundings(self.directory) if plan.gate else None
        elif plan.gate:
            self._rootless, self._namespaces.fds = create_surroundings(plan)
        else:
            self._namespaces.create_namespaces(plan.networks)
        self._networks = plan.networks
        self._held_fds += self._namespaces.fds.values()
        if self._rootless:
            self._held_fds.append(self._rootless.lifeline)

    @property
    def _surroundings(self) -> RootlessNamespaces | None:
        return self._rootless.namespaces if self._rootless else None

    def _run_supervision_loop(self) -> None:
        log_check_s = self.clock.monotonic_s() + LOG_CHECK_S
        chores_due_s = {task.name: self.clock.monotonic_s() + self._chore_interval_s(task) for task in self.plan.chores}
        while True:
            if self._handover and not self._handover.predecessor.is_alive():
                log.error("the old supervisor has ended with its components, so the upgrade stops")
                return
            received = next_signal(SIGNALS, self._idle_timeout_s([log_check_s, *chores_due_s.values()]))
            if self._is_directory_removed():
                log.error("the cluster's directory was removed; stopping the cluster")
                return
            if received and not self._handle_signal(received):
                return
            if self._rootless and not all(helper.is_alive() for helper in self._rootless.helpers):
                log.error("the cluster's namespaces have ended; stopping the cluster")
                return

            now_s = self.clock.monotonic_s()
            for slot in self._slots:
                if slot.due_s is not None and slot.due_s <= now_s:
                    self._restart_component(slot, now_s)
            for task in self.plan.chores:
                if now_s >= chores_due_s[task.name]:
                    self._fork_component(task, surroundings=None)
                    chores_due_s[task.name] = now_s + self._chore_interval_s(task)
            if now_s >= log_check_s:
                rotate_large_logs(self.directory / "logs", LOG_BYTES_MAX)
                if not self._is_state_written or not self._state_file.exists():
                    self._write_state()
                log_check_s = now_s + LOG_CHECK_S

    def _idle_timeout_s(self, deadlines_s: list[float]) -> float:
        """Return how long to wait for a signal, until a deadline, a restart or a periodic check is due."""
        restarts_s = [slot.due_s for slot in self._slots if slot.due_s is not None]
        timeout_s = min(deadlines_s + restarts_s) - self.clock.monotonic_s()
        return min(timeout_s, PREDECESSOR_CHECK_S if self._handover else DIRECTORY_CHECK_S)

    def _handle_signal(self, received: signal.Signals) -> bool:
        """React to a signal. Returns whether the cluster keeps running."""
        if received == signal.SIGCHLD:
            self._reap_children()
            return True
        if received == signal.SIGUSR1:
            self._apply_new_plan(self.directory / PLAN_FILE)
            return True
        log.info("stopping", signal=received.name)
        return False

    def _is_directory_removed(self) -> bool:
        """Whether no command can find this cluster any more. Its path may belong to a new cluster by now."""
        try:
            return self._lock is not None and not os.path.samestat(self._lock, (self.directory / LOCK_FILE).stat())
        except OSError as error:
            return isinstance(error, FileNotFoundError)  # Other errors of the disk may pass.

    def _chore_interval_s(self, chore: SupervisedTask) -> float:
        return chore.every_s or self.plan.chores_every_s

    def _apply_new_plan(self, file: Path) -> None:
        """Run the tasks of a new plan. The process that wrote the plan stops those that are not part of it."""
        try:
            plan = msgspec.json.decode(file.read_bytes(), type=SupervisorPlan)
        except (OSError, msgspec.DecodeError) as error:
            log.error("cannot read the new plan", file=str(file), error=str(error))
            return
        if not self._handover:  # In an upgrade, the networks stay as the old supervisor has made them.
            try:
                self._change_networks(plan.networks)
            except (StartError, OSError) as error:
                log.error("cannot apply the new plan", error=str(error))
                self._network_errors.append(str(error))
                self._write_state()
                return
        self._networks = plan.networks
        if self._handover and plan.predecessor is None:
            self._complete_handover(self._handover)

        obsolete = {slot.task.name: slot for slot in self._slots}
        self._slots = [obsolete.pop(task.name, ComponentProcess(task)) for task in plan.tasks]
        components = {name for task in plan.tasks for name in task.component_names}
        replaced = [slot for slot in obsolete.values() if not components.isdisjoint(slot.task.component_names)]
        self._stop_replaced_processes([slot.process for slot in replaced if slot.process])

        for slot, task in zip(self._slots, plan.tasks, strict=True):
            slot.task = task
            if not slot.pid and slot.due_s is None:
                self._start_component(slot)
        for slot in obsolete.values():
            log.info("removed from the plan", component=slot.task.name)
            if slot.process:
                slot.process.kill(signal.SIGTERM)
            if self._handover:
                self._handover.hand_back_task(slot.task)
        self._write_state()

    def _change_networks(self, networks: list[NetworkNamespace]) -> None:
        """Create, change and release network namespaces. Raises StartError, OSError."""
        fds = self._namespaces.fds
        if changes := network_changes(self._networks, networks):
            created = apply_network_changes(changes, fds, self._surroundings.enter if self._surroundings else None)
            fds |= created
            self._held_fds += created.values()
        for name in {network.name for network in self._networks} - {network.name for network in networks}:
            self._held_fds.remove(fds[name])
            os.close(fds.pop(name))

    def _complete_handover(self, handover: SupervisorHandover) -> None:
        """Become the only supervisor of the cluster, at the end of an upgrade. Raises StartError."""
        handover.freeze_old_supervisor()
        successor_file = self._state_file
        self._handover = None
        self._write_state()
        successor_file.unlink(missing_ok=True)
        handover.kill_old_supervisor()
        self._lock_cluster_directory()
        self._reserve_host_wide_names()
        log.info("took over from the old supervisor", pid=handover.predecessor.pid)

    def _restart_component(self, slot: ComponentProcess, now_s: float) -> None:
        """Restart a component, or check again soon if a fault keeps it stopped (`minik8s fault kill --for`)."""
        locks = (no_restart_lock_path(self.directory, name) for name in slot.task.component_names)
        if self._handover is None and any(map(is_locked, locks)):
            slot.due_s = now_s + HELD_CHECK_S
            return
        slot.restarts += 1
        self._start_component(slot)

    def _preload_task_modules(self, task: SupervisedTask) -> None:
        """Import the modules of a task before its fork, so that processes share memory."""
        if not task.uses_new_interpreter:
            preload_modules([task.module, *task.imports])

    def _start_all(self) -> None:
        """Start all tasks, and import modules while the fork server imports others."""
        requested = {slot.task.name: slot for slot in self._slots if self._request_from_fork_server(slot.task)}
        for slot in self._slots:
            if slot.task.name not in requested:
                self._start_component(slot)
        for slot in requested.values():
            self._record_process_start(slot, self._wait_for_forked_pid(slot.task))

    def _start_component(self, slot: ComponentProcess) -> None:
        if self._handover:
            self._handover.take_over_task(slot.task)
        if self._request_from_fork_server(slot.task):
            pid = self._wait_for_forked_pid(slot.task)
        else:
            self._preload_task_modules(slot.task)
            prepare_log(self.directory, slot.task)
            pid = self._fork_component(slot.task, self._surroundings)
        self._record_process_start(slot, pid)

    def _request_from_fork_server(self, task: SupervisedTask) -> bool:
        """Let the fork server start a task, if it can. `_wait_for_forked_pid` waits for the process."""
        if not self.fork_server or not task.uses_fork_server or not can_use_fork_server(self.plan):
            return False
        prepare_log(self.directory, task)
        self.fork_server.request_process(task, self.directory, self._surroundings)
        return True

    def _wait_for_forked_pid(self, task: SupervisedTask) -> int:
        assert self.fork_server is not None
        if pid := self.fork_server.wait_for_next_pid():
            return pid
        log.warning("the fork server has ended; starting a component without it", component=task.name)
        return self._fork_component(msgspec.structs.replace(task, uses_new_interpreter=True), self._surroundings)

    def _record_process_start(self, slot: ComponentProcess, pid: int) -> None:
        slot.due_s = None
        slot.started_s = self.clock.monotonic_s()
        slot.pid = pid  # `find_process` returns nothing if it has already ended; `_reap_children` follows.
        slot.record_start(find_process(pid), self.clock.now_s())
        # Log the command line once: `ps` shows the supervisor's for forked processes.
        facts = {} if slot.restarts else {"command": slot.task.command_line}
        if slot.task.parts:
            facts["parts"] = ",".join(slot.task.parts)
        log.info("started", component=slot.task.name, pid=pid, **facts)
        self._write_state()

    def _fork_component(self, task: SupervisedTask, surroundings: RootlessNamespaces | None) -> int:
        # Exclude existing objects from garbage collection: the child's collector would write to, and so copy, every
        # shared page.
        gc.freeze()
        held = [*self._held_fds, self.fork_server.fd] if self.fork_server else self._held_fds
        network = self._namespaces.fds.get(task.network)
        run = partial(run_component_in_child, task, os.getpid(), log_path(self.directory, task.name), held, network)
        if surroundings and task.network not in ("", OUTSIDE):
            # Only the child of a process can be in another PID namespace.
            if pid := fork_for_supervisor(partial(run, None), prepare=surroundings.enter_as_node):
                return pid
            raise StartError(f"cannot start {task.name} in the namespaces of the nodes")
        pid = os.fork()
        if pid == 0:
            run(surroundings)
        return pid

    def _reap_children(self) -> None:
        """Record the processes that have exited."""
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG | os.WUNTRACED | os.WCONTINUED)
            except ChildProcessError:
                return
            if pid == 0:
                return
            if os.WIFSTOPPED(status) or os.WIFCONTINUED(status):
                self._log_pause(pid, is_paused=os.WIFSTOPPED(status))
                continue
            for slot in self._slots:
                if slot.pid == pid:
                    self._record_process_exit(slot, status)

    def _log_pause(self, pid: int, *, is_paused: bool) -> None:
        """Log what a frozen process cannot log itself, so that timelines show it."""
        for slot in self._slots:
            if slot.pid == pid:
                log.info("component paused" if is_paused else "component resumed", component=slot.task.name)

    def _record_process_exit(self, slot: ComponentProcess, status: int) -> None:
        was_healthy = take_health_mark(health_mark_path(self.directory, slot.task.name))
        delay_s = slot.record_exit(status, self.clock.monotonic_s(), self.clock.now_s(), was_healthy=was_healthy)
        log.warning("component ended", component=slot.task.name, why=slot.last_exit, restart_in_s=round(delay_s, 1))
        self._write_state()

    def _stop_replaced_processes(self, processes: list[Process]) -> None:
        """Stop processes whose components continue in other processes, which need their ports."""
        for process in processes:
            process.kill(signal.SIGTERM)
        deadline_s = self.clock.monotonic_s() + GRACE_S
        while alive := [process for process in processes if process.is_alive()]:
            if self.clock.monotonic_s() > deadline_s:
                for process in alive:
                    process.kill(signal.SIGKILL)
            next_signal({signal.SIGCHLD}, HELD_CHECK_S)
            self._reap_children()

    def _stop_all_components(self) -> None:
        for slot in self._slots:
            slot.due_s = None
        for stage in sorted({slot.task.stage for slot in self._slots}, reverse=True):
            slots = [slot for slot in self._slots if slot.task.stage == stage]
            grace_s = RUNTIME_GRACE_S if any(slot.task.stops_containers for slot in slots) else GRACE_S
            self._stop_processes([slot.process for slot in slots if slot.process], grace_s)

        if self._rootless and not self._handover:  # Otherwise the old supervisor still needs them.
            for helper in self._rootless.helpers:
                helper.kill(signal.SIGKILL)
            self._stop_processes(self._rootless.helpers, GRACE_S)
        while adopted := self._adopted_processes():
            for process in filter(self._outlives_sigterm, adopted):
                process.kill(signal.SIGKILL)
            self._stop_processes(adopted, GRACE_S)  # Their own children are adopted next.

    def _adopted_processes(self) -> list[Process]:
        """Return the children that remain when all components have ended. Their parents were killed."""
        pids = set(child_pids(os.getpid()))
        if self.fork_server:
            pids.discard(self.fork_server.pid)
        return [process for pid in pids if (process := find_process(pid))]

    def _outlives_sigterm(self, process: Process) -> bool:
        """Whether a process is the shim of a container."""
        with contextlib.suppress(OSError):
            return b"\0minik8s-shim\0" in Path(f"/proc/{process.pid}/cmdline").read_bytes()
        return False

    def _stop_processes(self, processes: list[Process], grace_s: float) -> None:
        """Send SIGTERM, wait, and then send SIGKILL. SIGINT to the supervisor ends the wait.

        Another SIGTERM or SIGHUP does not: systemd, `up --foreground` and `down` may each send one for the same stop.
        """
        for process in processes:
            process.terminate()
        deadline_s = self.clock.monotonic_s() + grace_s
        while alive := [process for process in processes if process.is_alive()]:
            remaining_s = deadline_s - self.clock.monotonic_s()
            # Limit the wait: a child that has exited raises one SIGCHLD, which may have been received already.
            received = next_signal(SIGNALS, min(_STOP_CHECK_S, remaining_s))
            self._discard_zombies()
            if remaining_s <= 0 or received == signal.SIGINT:
                for process in alive:
                    if process.kill(signal.SIGKILL):
                        log.warning("killed after its grace period", pid=process.pid)
                deadline_s = self.clock.monotonic_s() + GRACE_S
        self._discard_zombies()

    def _discard_zombies(self) -> None:
        with contextlib.suppress(ChildProcessError):  # There is no child any more.
            while True:
                pid, _ = os.waitpid(-1, os.WNOHANG)
                if pid == 0:  # No further child has exited.
                    return

    def _write_state(self) -> None:
        supervisor = find_process(os.getpid())
        assert supervisor is not None
        tasks = [state for slot in self._slots for state in slot.task_states()]
        state = SupervisorState(
            supervisor=supervisor,
            tasks=tasks,
            release=own_release(),
            generation=GENERATION,
            hostname=os.uname().nodename,
            networks=self._namespaces.fds,
            refused_plans=len(self._network_errors),
            network_error="".join(self._network_errors[-1:]),
        )
        if self._rootless:
            state = msgspec.structs.replace(state, keeper=self._rootless.keeper, broker=self._rootless.broker)
        # Replace the file, so that readers never see a part of it. It is not synced, as it is useless after a reboot.
        try:
            durable_files.replace_file(self._state_file, msgspec.json.encode(state), is_synced=False)
            self._is_state_written = True
        except OSError as error:
            # A full disk must not stop the cluster. The state is written again with the next check of the logs.
            self._is_state_written = False
            log.warning("cannot write the state", error=str(error))

    def _lock_cluster_directory(self) -> None:
        fd = os.open(self.directory / LOCK_FILE, os.O_RDWR | os.O_CREAT, 0o600)
        self._held_fds.append(fd)
        self._lock = os.fstat(fd)
        for _ in range(_LOCK_ATTEMPTS):
            with contextlib.suppress(BlockingIOError):
                fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return
            time.sleep(_LOCK_RETRY_S)
        raise StartError(f"{self.directory}: another supervisor runs this cluster")

    def _reserve_host_wide_names(self) -> None:
        for name in self.plan.claims:
            try:
                self._held_fds.append(reserve_host_wide_name(name).detach())
            except OSError as error:
                message = (
                    f"another running cluster on this machine uses {name}: stop it first, or delete one of the two"
                )
                raise StartError(message) from error


def main() -> int:
    """Run the plans from standard input, one in each line, until a signal ends each. There is none if `up` has given
    up, and several if a program starts one cluster after the other (`supervisor_pool`).
    """
    configure()
    parent = os.getppid()
    gc.disable()
    import_aiohttp_with_lazy_ca_load()
    lazy_packages.defer_package_init("lightkube")
    # Import what every plan needs first, while `up` creates certificates.
    preload_modules(sys.argv[1:])
    plans = os.fdopen(os.dup(0), "rb")
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    fork_server = None
    for text in plans:
        plan = msgspec.json.decode(text, type=SupervisorPlan)
        try:
            _enter_cluster_directory(Path(plan.directory))
            if fork_server is None and can_use_fork_server(plan):
                fork_server = ForkServer(next(task for task in plan.tasks if task.uses_fork_server))
            Supervisor(plan, parent, fork_server).run()
        except (StartError, OSError) as error:
            log.error("cannot supervise", directory=plan.directory, error=str(error))
            return 1
        signal.pthread_sigmask(signal.SIG_UNBLOCK, SIGNALS)
    if fork_server:
        fork_server.stop()
    return 0


def _enter_cluster_directory(directory: Path) -> None:
    """Use the cluster's directory as working directory, and write to its log."""
    create_state_directories(directory)
    os.chdir(directory)
    with log_path(directory, "supervisor").open("ab") as log_file:
        with contextlib.suppress(OSError):  # Fails for logs. The output of a supervisor from the pool is readable.
            log_file.write(os.pread(1, LOG_BYTES_MAX, 0))
        os.dup2(log_file.fileno(), 1)
        os.dup2(log_file.fileno(), 2)


if __name__ == "__main__":
    raise SystemExit(main())
