"""A process that forks components for the supervisor, so that both import modules at the same time.

    supervisor ── task ─▶ fork server ─ fork ─▶ helper ─ fork ─▶ component
        ▲                      └──────── pid ──────┘ exits, so that the component becomes a child of the supervisor

The fork server starts with the modules that the supervisor has already imported, and shares their memory. It stays, so
that a component restarts with the version of minik8s that it had, also after another one was installed.
"""

import gc
import os
import signal
import socket
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NoReturn

import msgspec

from minik8s.cluster.processes.child import (
    PR_SET_PDEATHSIG,
    fork_for_supervisor,
    prctl,
    preload_modules,
    run_component_in_child,
    set_process_name,
)
from minik8s.cluster.processes.supervisor_state import SupervisedTask, SupervisorPlan, log_path
from minik8s.kit.rootless.rootless_namespaces import RootlessNamespaces

_REQUEST_BYTES_MAX = 1 << 20
_PID_BYTES_MAX = 32  # The response to a request is a pid in decimal digits.


class ForkRequest(msgspec.Struct, frozen=True):
    """Asks for a process for a task of the cluster in `directory`."""

    task: SupervisedTask
    directory: str
    surroundings: RootlessNamespaces | None


def can_use_fork_server(plan: SupervisorPlan) -> bool:
    """Whether a fork server can start tasks of this plan. It takes no part in upgrades."""
    return not plan.predecessor and any(task.uses_fork_server for task in plan.tasks)


class ForkServer:
    """The supervisor's connection to its fork server. The supervisor must adopt orphans (PR_SET_CHILD_SUBREAPER)."""

    def __init__(self, first_task: SupervisedTask) -> None:
        """Start the fork server. It must not inherit the locks of a cluster.

        It imports the modules of `first_task` at once, while the supervisor creates the cluster's namespaces.
        """
        self._requests, server_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        supervisor_pid = os.getpid()
        gc.freeze()  # Otherwise the garbage collector would write to the shared pages, and so copy them.
        self.pid = os.fork()
        if self.pid == 0:
            self._requests.close()
            _serve_fork_requests(server_end, supervisor_pid, first_task)
        server_end.close()
        self.fd = self._requests.fileno()

    def request_process(self, task: SupervisedTask, directory: Path, surroundings: RootlessNamespaces | None) -> None:
        """Ask for a process, without waiting for it."""
        with suppress(OSError):  # `wait_for_next_pid` tells that the fork server has ended.
            self._requests.send(msgspec.json.encode(ForkRequest(task, str(directory), surroundings)))

    def wait_for_next_pid(self) -> int:
        """Wait for the process of the oldest request. Returns its pid, or 0 if it could not be started."""
        try:
            return int(self._requests.recv(_PID_BYTES_MAX) or 0)
        except OSError:
            return 0

    def stop(self) -> None:
        """End the fork server. The processes that it started continue."""
        self._requests.close()
        with suppress(ChildProcessError):  # It has ended before, and its pid may belong to another process.
            ended_pid, _ = os.waitpid(self.pid, os.WNOHANG)
            if ended_pid == 0:  # It still runs.
                os.kill(self.pid, signal.SIGKILL)
                os.waitpid(self.pid, 0)


def _serve_fork_requests(requests: socket.socket, supervisor_pid: int, first_task: SupervisedTask) -> NoReturn:
    """Fork processes until the supervisor ends."""
    try:
        prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
        set_process_name("forkserver")
        preload_modules([first_task.module, *first_task.imports])
        while os.getppid() == supervisor_pid and (text := requests.recv(_REQUEST_BYTES_MAX)):
            request = msgspec.json.decode(text, type=ForkRequest)
            preload_modules([request.task.module, *request.task.imports])
            gc.freeze()
            run = partial(_run_component, request, supervisor_pid, requests.fileno())
            requests.send(b"%d" % fork_for_supervisor(run))
    finally:
        os._exit(0)


def _run_component(request: ForkRequest, supervisor_pid: int, requests_fd: int) -> NoReturn:
    os.chdir(request.directory)
    log_file = log_path(Path(request.directory), request.task.name)
    run_component_in_child(request.task, supervisor_pid, log_file, [requests_fd], None, request.surroundings)
