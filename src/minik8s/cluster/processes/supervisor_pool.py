"""A pool of supervisor processes without a cluster, which are ready to start one quickly.

    prestart_supervisor ─▶ acquire_supervisor ─▶ it runs a cluster until SIGTERM ─▶ release_supervisor ─▶ next cluster

With it, `minik8s up` and its supervisor import modules at the same time. A program that tests with several clusters
reuses a supervisor that has already imported everything. A supervisor in the pool has no children, and ends with the
program that started it. This module has few imports itself, as `minik8s up` begins with it.
"""

import atexit
import fcntl
import os
import subprocess
import threading
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from minik8s.cluster.processes.start import start_supervisor
from minik8s.kit.linux import system_calls
from minik8s.kit.process.cluster_locks import SUPERVISOR_LOCK
lazy from minik8s.cluster.processes import supervisor_state

LOCK_FILE = SUPERVISOR_LOCK  # held while a supervisor runs the cluster
FIRST_IMPORTS = (
    "minik8s.kit.process.run",
    "minik8s.kit.crypto.tls",
    "cryptography.hazmat.backends.openssl.backend",
    "minik8s.kit.rpc",
    "minik8s.kit.spdy",
    "minik8s.kit.net.http_client",
    "minik8s.wire.etcd.rpc_pb2",
    "minik8s.api.kinds",
    "minik8s.api.encoding.config_files",
    "minik8s.api.compute_resources.resource_lists",
    "minik8s.wire.minik8s.api_pb2",
    "minik8s.api.syntax.cron_schedule",
    "minik8s.api.syntax.selectors",
    "minik8s.api.compute_resources.quota_usage",
    "minik8s.api.request",
    "minik8s.kit.crypto.jws",
    "minik8s.cluster.directory.cluster",
    "yaml",
    "re2",
)
"""What API servers have in common with other components. Only one core imports these; two share the rest."""
_IGNORED_VARIABLES = (b"PYTEST_CURRENT_TEST=", b"KUBECONFIG=")  # variables that no component uses


# Each with the thread that started it, as the kernel may end a supervisor together with that thread.
_spares: list[tuple[subprocess.Popen[bytes], threading.Thread]] = []


def prestart_supervisor() -> None:
    """Start a supervisor for the cluster that this thread will start next, unless the pool has one for it."""
    if (process := _take_spare()) is None:
        # Until it has a log, its output is stored in memory. It copies it to the log.
        with os.fdopen(system_calls.memfd_create("supervisor"), "r+b") as output:
            process = start_supervisor(FIRST_IMPORTS, output, cwd=Path("/"))
    _spares.append((process, threading.current_thread()))


def acquire_supervisor(directory: Path) -> subprocess.Popen[bytes]:
    """Return a supervisor for the cluster in `directory`: one from the pool that this thread started in the same
    environment, or a new one.
    """
    if (process := _take_spare()) is None:
        return supervisor_state.spawn_supervisor(directory, FIRST_IMPORTS)
    supervisor_state.create_state_directories(directory)
    return process


def release_supervisor(supervisor: subprocess.Popen[bytes], directory: Path, starter: threading.Thread) -> None:
    """Stop the supervisor's cluster, and return it to the pool for `starter`, the thread that started it."""
    supervisor.terminate()
    if supervisor.stdin and not (directory / LOCK_FILE).exists():
        supervisor.stdin.close()  # The directory was deleted, so the end of the components cannot be observed.
    if supervisor.stdin is None or supervisor.stdin.closed:
        supervisor.wait()
        return
    with (directory / LOCK_FILE).open() as file:
        fcntl.flock(file, fcntl.LOCK_EX)  # Released when all components have ended.
    dismiss()  # Keep only one, as each uses a hundred megabytes.
    if supervisor.poll() is None:
        _spares.append((supervisor, starter))


@atexit.register
def dismiss() -> None:
    """End the supervisors in the pool."""
    while _spares:
        supervisor, _ = _spares.pop()
        with supervisor:  # This also closes its input.
            supervisor.kill()


def _take_spare() -> subprocess.Popen[bytes] | None:
    """Remove a supervisor from the pool that this thread started in the same environment, if there is one."""
    for spare in list(_spares):
        process, starter = spare
        if starter is not threading.current_thread():
            continue
        with suppress(ValueError):  # Another thread has just removed it.
            _spares.remove(spare)  # From here on, no other thread can end it.
            if process.poll() is None:
                if _has_our_environment(process.pid):
                    return process
                _spares.append(spare)  # It does not suit this cluster, so it stays in the pool.
    return None


def _has_our_environment(pid: int) -> bool:
    """Whether a process has the same environment as one that this process would start now."""
    process_environment = Path(f"/proc/{pid}/environ").read_bytes()
    own_environment = (name + b"=" + value for name, value in os.environb.items())
    if not process_environment:
        return True  # It is empty for a process that is just starting.
    return _relevant_env_variables(process_environment.split(b"\0")) == _relevant_env_variables(own_environment)


def _relevant_env_variables(environment: Iterable[bytes]) -> set[bytes]:
    return {line for line in environment if line and not line.startswith(_IGNORED_VARIABLES)}
