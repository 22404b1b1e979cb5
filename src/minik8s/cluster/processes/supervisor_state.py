"""The data exchanged with a supervisor: its plan, on standard input, and its state, a file in the cluster's directory.

`up` and `join` start supervisors. `status`, `down` and faults read the state. `send_new_plan` gives a running
supervisor a new plan.
"""

import functools
import shlex
import signal
import socket
import subprocess
from collections.abc import Iterable
from pathlib import Path
lazy from importlib import metadata

import msgspec

from minik8s.cluster.processes.namespaces import NetworkNamespace
from minik8s.cluster.processes.process_identity import Process
from minik8s.cluster.processes.programs import program_name
from minik8s.cluster.processes.start import start_supervisor
from minik8s.kit.linux import durable_files
from minik8s.kit.process.advice import advised_command

GENERATION = 1
"""Increased when the components of a release cannot run beside those of the one before, or take over its pods."""
STATE_FILE = "state.json"
SUCCESSOR_FILE = "run/successor.json"  # the state of the new supervisor during an upgrade
BROKER_SOCKET = "run/gate.sock"  # of a rootless cluster
PLAN_FILE = "run/plan.json"  # a new plan for a running supervisor
SHARED_PROCESS = "shared_process"  # the program that runs several components


class SupervisedTask(msgspec.Struct, frozen=True, kw_only=True):
    """A process for the supervisor to run: `command` of `module`, a click command, with `args`."""

    name: str
    module: str
    args: list[str]
    imports: list[str] = []  # packages whose modules are all imported before the fork
    stage: int = 0  # higher stages are stopped first
    stops_containers: bool = False  # It waits for their grace periods when it stops.
    network: str = ""  # the namespace it runs in; "": the supervisor's
    parts: list[str] = []  # the components in this process, if there are several
    every_s: float = 0.0  # of a periodic task; 0: that of the plan
    uses_fork_server: bool = False  # its modules are imported at the same time as those of other tasks
    uses_new_interpreter: bool = False  # it imports the installed version of minik8s, and shares no memory
    is_first_member: bool = False  # Without its data, it would start a new store (store_data_loss_guard.py).

    @property
    def program(self) -> str:
        """The name of the program that this process runs."""
        return program_name(self.module)

    @property
    def component_names(self) -> list[str]:
        """The names of the components in this process."""
        return self.parts or [self.name]

    @property
    def commands(self) -> list[list[str]]:
        """What a user would run to start each component of this process."""
        commands = [[self.module, *self.args]]
        if self.program == SHARED_PROCESS:  # Each argument is the command of one component, as a JSON list.
            commands = [msgspec.json.decode(argument, type=list[str]) for argument in self.args]
        return [["minik8s", program_name(module), *args] for module, *args in commands]

    @property
    def command_line(self) -> str:
        """The commands as one line for a shell."""
        return " & ".join(map(shlex.join, self.commands))

    def command_of(self, component: str) -> list[str]:
        """Return the command of one of `component_names`."""
        return self.commands[self.component_names.index(component) if self.program == SHARED_PROCESS else 0]


class SupervisorPlan(msgspec.Struct, frozen=True, kw_only=True):
    """What a supervisor runs: processes in the order of their start, their networks, and periodic tasks."""

    directory: str
    tasks: list[SupervisedTask]
    claims: list[str] = []  # names that only one supervisor on this host can hold
    networks: list[NetworkNamespace] = []  # namespaces to create first
    chores: list[SupervisedTask] = []  # periodic tasks that end by themselves, outside of all namespaces
    chores_every_s: float = 86400.0
    follow_parent: bool = False  # end together with the process that started the supervisor
    gate: str = ""  # socket of the gate, to run everything in a user namespace (kit/rootless); "": do not
    nameserver: str = ""  # the DNS server in those namespaces
    needs_pid_namespace: bool = False  # Otherwise its nodes do without one where the machine gives them none.
    # In an upgrade: the old supervisor, which runs everything that is not in `tasks`.
    predecessor: Process | None = None
    places: dict[str, int] = {}  # in an upgrade: a process in each network namespace


class ProcessExit(msgspec.Struct, frozen=True):
    """How and when a process ended. `code` is negative for a signal."""

    code: int
    started_at_s: float  # seconds since the epoch, as all times here
    ended_at_s: float


class TaskState(msgspec.Struct, frozen=True, kw_only=True):
    """The state of one component, as `status` shows it."""

    name: str
    process: Process | None = None
    restarts: int = 0
    failures: int = 0  # exits in a row; a long run, or the kill of a healthy process, begins a new row
    last_exit: str = ""
    command: list[str] = []
    created_at_s: float = 0.0  # when the component was started for the first time; 0: it was not
    started_at_s: float = 0.0  # when its current or last process started
    exit: ProcessExit | None = None  # of the process before the current one


class SupervisorState(msgspec.Struct, frozen=True, kw_only=True):
    """The state of a supervisor and its components, which it writes to its state file."""

    supervisor: Process
    tasks: list[TaskState]
    release: str = ""  # the version of minik8s that it has imported
    generation: int = 0  # the GENERATION of that version
    hostname: str = ""  # of the machine that runs it, for messages
    keeper: Process | None = None  # of a rootless cluster: the process that holds its namespaces
    broker: Process | None = None  # of a rootless cluster: the process that opens its sockets on the machine
    successor: Process | None = None  # in an upgrade: the new supervisor (supervisor_handover.py)
    networks: dict[str, int] | None = None  # its descriptors of network namespaces; None: it cannot change them
    refused_plans: int = 0  # how many new plans it has refused, as it could not set up their networks
    network_error: str = ""  # the last reason for that
    taken: list[str] = []  # the tasks that it has taken over

    @property
    def is_fork(self) -> bool:
        """Whether the cluster was forked from a snapshot: one process runs all components, without a supervisor."""
        return any(task.process == self.supervisor for task in self.tasks)


def restart_needed_error(state: SupervisorState, directory: Path) -> str:
    """Return the error if the components of this release cannot run beside those of a cluster; otherwise ""."""
    if state.generation == GENERATION:
        return ""
    release = state.release or "of an unknown release"
    reason = f"runs minik8s {release}, which is too old for {own_release()}"
    down, up = advised_command(directory, "down"), advised_command(directory, "up")
    return f"cluster {directory.name} {reason}: run {down}, then {up}, which keep its data"


def release_numbers(release: str) -> tuple[int, ...]:
    """Return the numbers by which releases are ordered. An unknown release has none, so it is the oldest."""
    return tuple(int(number) for number in release.split(".")[:3] if number.isdecimal())


@functools.cache
def own_release() -> str:
    """Return the version of minik8s that this process runs. It stays the same if another one is installed later."""
    return metadata.version("minik8s")


def read_state(directory: Path) -> SupervisorState | None:
    """Read the state of the cluster in a directory. Returns None if there is none or it cannot be read."""
    successor = _read_state_file(directory / SUCCESSOR_FILE)  # first, as it goes after its content is in STATE_FILE
    state = _read_state_file(directory / STATE_FILE)
    if state and _is_copied(state, directory):
        return None
    if state is None or successor is None:
        return state
    if successor.supervisor == state.supervisor or not successor.supervisor.is_alive():
        return state

    # During an upgrade, the new supervisor knows the state of the tasks that it has taken over.
    successor_tasks = {task.name: task for task in successor.tasks}
    tasks = [successor_tasks.pop(task.name, task) for task in state.tasks]
    tasks += successor_tasks.values()
    taken_names = [task.name for task in successor.tasks]
    return msgspec.structs.replace(state, tasks=tasks, successor=successor.supervisor, taken=taken_names)


def _is_copied(state: SupervisorState, directory: Path) -> bool:
    """Whether the state was copied from the directory of another cluster, in which its supervisor still works."""
    working_directory = Path(f"/proc/{state.supervisor.pid}/cwd")
    try:
        if working_directory.samefile(directory):
            return False
        original = _read_state_file(working_directory / STATE_FILE)
    except OSError:
        return False
    return original is not None and original.supervisor == state.supervisor


def _read_state_file(file: Path) -> SupervisorState | None:
    try:
        return msgspec.json.decode(file.read_bytes(), type=SupervisorState)
    except OSError, msgspec.DecodeError:
        return None


def is_running(directory: Path) -> bool:
    """Whether the cluster in a directory has a running supervisor."""
    state = read_state(directory)
    return state is not None and state.supervisor.is_alive()


def send_new_plan(directory: Path, plan: SupervisorPlan) -> None:
    """Give a new plan to a running supervisor. It starts the tasks that are new, and stops those that are missing.

    Other tasks keep running, and use their new flags after their next start. During an upgrade, the new supervisor gets
    the plan. Raises OSError.
    """
    durable_files.replace_file(directory / PLAN_FILE, msgspec.json.encode(plan), is_synced=False)
    if state := read_state(directory):
        (state.successor or state.supervisor).kill(signal.SIGUSR1)


def log_path(directory: Path, name: str) -> Path:
    """Return the path of a component's log."""
    return directory / "logs" / f"{name}.log"


def reserve_host_wide_name(name: str) -> socket.socket:
    """Reserve `name` on this host while the socket is open. Raises OSError if another process holds it.

    This is an abstract unix socket: it disappears with its process, and is only visible in its network namespace, like
    the loopback addresses that the name stands for.
    """
    reservation = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    try:
        reservation.bind(f"\0minik8s/{name}")
    except OSError:
        reservation.close()
        raise
    return reservation


def create_state_directories(directory: Path) -> None:
    """Create the directories for logs and state."""
    for name in ("logs", "run"):
        (directory / name).mkdir(mode=0o700, exist_ok=True)


def spawn_supervisor(directory: Path, imports: Iterable[str]) -> subprocess.Popen[bytes]:
    """Start a supervisor for the cluster in `directory`. It imports modules, and waits for its plan."""
    create_state_directories(directory)
    with log_path(directory, "supervisor").open("ab") as log:
        return start_supervisor(imports, log, cwd=directory)
