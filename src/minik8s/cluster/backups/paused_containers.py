"""Pauses the containers that can write to volumes, so that a backup has a group of volumes from one instant.

The result is what a power cut would leave, which databases are built to recover from. Processes are stopped by SIGSTOP,
because a cluster without root has no cgroups to freeze. node/runtime/pause_file.py tells the runtimes and kubelets.

No process is stopped while its parent runs: parents stop first, and resume last. A shell with job control would
otherwise take its stopped child for ended, and go on with its script.

The runtimes of a rootless cluster have a PID namespace of their own, so their files have other PIDs than we see.
"""

import os
import signal
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from pathlib import Path

from minik8s.cluster.backups.volume_groups import MountingContainer
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.kit.linux.proc_files import ProcessStat, read_mount_namespace, read_namespace_pids, read_process_stat
from minik8s.kit.time.clock import SystemClock
from minik8s.node.runtime.engines.process_records import ProcessIdentity, read_process_identity
from minik8s.node.runtime.pause_file import PauseFile

# A process stops only after its system call, and never while it waits for a stopped one, as after vfork. So all of them
# are resumed after each of these times, and stopped again.
_ATTEMPTS_S = (0.5, 1, 2, 4, 8, 16, 32)
_POLL_S = 0.005
_STOPPED_STATES = ("T", "t", "Z", "X")

PauseFiles = Mapping[Path, PauseFile]
"""The locked pause file of each runtime, by its directory."""


@contextmanager
def held_container_starts(directory: Path) -> Iterator[PauseFiles]:
    """Keep containers from starting within the context, so that no volume gets a further user. Raises OSError."""
    with ExitStack() as stack:
        pause_files = {}
        for root in sorted(directory.glob("runtime-node*")):  # In this order, two backups cannot block each other.
            pause_files[root] = stack.enter_context(closing(PauseFile(root)))
            pause_files[root].hold_starts()
        yield pause_files


@contextmanager
def paused_containers(containers: Sequence[MountingContainer], pause_files: PauseFiles) -> Iterator[None]:
    """Pause containers within the context. Raises ClusterError, OSError."""
    with ExitStack() as stack:
        for root, pause_file in pause_files.items():
            if ids := [container.home.name for container in containers if container.runtime_root == root]:
                stack.callback(pause_file.resume_processes)
                pause_file.begin_pause(ids)
        _stop_all(containers, pause_files)
        yield


def _stop_all(containers: Sequence[MountingContainer], pause_files: PauseFiles) -> None:
    clock = SystemClock()
    running: list[str] = []
    for timeout_s in _ATTEMPTS_S:
        stopped: list[ProcessIdentity] = []
        deadline_s = clock.monotonic_s() + timeout_s
        signal_running = partial(_signal_running, containers, pause_files, stopped)
        # A process can have a new child until it has stopped, so only a second look at stopped processes is complete.
        while (running := signal_running() or signal_running()) and clock.monotonic_s() < deadline_s:
            time.sleep(_POLL_S)
        if not running:
            return
        for process in filter(ProcessIdentity.is_alive, reversed(stopped)):
            with suppress(ProcessLookupError):
                os.kill(process.pid, signal.SIGCONT)
        time.sleep(_POLL_S)
    raise ClusterError(
        f"cannot pause the pod {running[0]}, so its volumes could be saved in a state that never existed. A process of "
        "it hangs, for example at a network file system: stop the pod, or try again later"
    )


def _signal_running(
    containers: Sequence[MountingContainer], pause_files: PauseFiles, stopped: list[ProcessIdentity]
) -> list[str]:
    """Send SIGSTOP to the running processes whose parents have stopped, and return their pods.

    What others have stopped stays theirs.
    """
    table = _ProcessTable()
    pods = []
    for container in containers:
        running = [process for process in table.processes_of(container.home) if not _has_stopped(process.pid)]
        uppermost = table.without_children(running)
        new = set(uppermost).difference(stopped)
        pause_files[container.runtime_root].add_processes(_with_inner_pids(new))
        stopped += new
        for process in uppermost:
            pods.append(container.pod)
            try:
                os.kill(process.pid, signal.SIGSTOP)
            except ProcessLookupError:
                continue
            except PermissionError as error:
                raise ClusterError(f"cannot pause the pod {container.pod}: {error.strerror}") from error
    return pods


def _with_inner_pids(processes: Iterable[ProcessIdentity]) -> Iterator[ProcessIdentity]:
    """Yield each process with each of its PIDs, so that both a runtime and a later backup can resume it."""
    for process in processes:
        yield from (ProcessIdentity(pid, process.start_ticks) for pid in _pids_of(process.pid))


def _pids_of(pid: int) -> list[int]:
    """Return the PIDs of a process in all of its namespaces; none if it has ended."""
    try:
        return read_namespace_pids(pid)
    except OSError:
        return []


class _ProcessTable:
    """The processes of the machine at one moment."""

    def __init__(self) -> None:
        self._stats: dict[int, ProcessStat] = {}
        self._children: dict[int, list[int]] = defaultdict(list)
        self._namespaces: dict[int, str] = {}  # for mounts; missing for the processes of other users
        for pid in (int(entry.name) for entry in os.scandir("/proc") if entry.name.isdigit()):
            with suppress(OSError, IndexError):
                stat = read_process_stat(pid)
                self._children[stat.parent_pid].append(pid)
                self._stats[pid] = stat
                self._namespaces[pid] = read_mount_namespace(pid)

    def processes_of(self, home: Path) -> list[ProcessIdentity]:
        """Return the processes of a container, with those of `kubectl exec`."""
        first = read_process_identity(home / "pid")
        first_pid = self._find(first) if first else None
        if first_pid is None:
            return []
        pids = self._with_descendants([first_pid])
        pids += [pid for pid, stat in self._stats.items() if stat.session_id == first_pid]
        if own := self._own_namespace(home, first_pid, pids):
            pids += [pid for pid, namespace in self._namespaces.items() if namespace == own]
        return [ProcessIdentity(pid, self._stats[pid].start_ticks or 0) for pid in self._with_descendants(pids)]

    def without_children(self, processes: Sequence[ProcessIdentity]) -> list[ProcessIdentity]:
        """Return the processes whose parents are not among them."""
        pids = {process.pid for process in processes}
        return [process for process in processes if self._stats[process.pid].parent_pid not in pids]

    def _find(self, process: ProcessIdentity) -> int | None:
        """Return our PID of a process that a runtime has recorded; None if it has ended."""
        same_age = [pid for pid, stat in self._stats.items() if stat.start_ticks == process.start_ticks]
        return next((pid for pid in same_age if process.pid in _pids_of(pid)), None)

    def _own_namespace(self, home: Path, first_pid: int, pids: Sequence[int]) -> str | None:
        """Return the mount namespace of a container's program, unless it is still in that of its shim or launcher."""
        try:
            recorded_pid = int((home / "init").read_bytes().split()[0])
        except OSError, ValueError, IndexError:
            return None
        shared = {self._namespaces.get(pid) for pid in (self._stats[first_pid].parent_pid, os.getpid())}
        namespaces = [self._namespaces.get(pid) for pid in pids if recorded_pid in _pids_of(pid)]
        return next((namespace for namespace in namespaces if namespace and namespace not in shared), None)

    def _with_descendants(self, pids: Sequence[int]) -> list[int]:
        found = dict.fromkeys(pids)
        pending = list(found)
        while pending:
            children = [child for child in self._children.get(pending.pop(), ()) if child not in found]
            found.update(dict.fromkeys(children))
            pending += children
        return list(found)


def _has_stopped(pid: int) -> bool:
    """Whether no thread of a process runs any more."""
    try:
        threads = [entry.name for entry in os.scandir(f"/proc/{pid}/task")]
    except OSError:
        return True
    for thread in threads:
        with suppress(OSError):
            if read_process_stat(f"{pid}/task/{thread}").state not in _STOPPED_STATES:
                return False
    return True
