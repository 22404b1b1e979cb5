"""Runs containers in namespaces for the engine `process` (process.py).

When the first container of a pod starts, the pod gets a first process, which runs until the pod ends. All its
containers join its user namespace and its network.
"""

import asyncio
import hashlib
import os
import signal
import socket
import subprocess
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path

from minik8s.kit.linux import system_calls
from minik8s.kit.linux.tree_usage import MeasuredTree
from minik8s.kit.process.log import get_logger
from minik8s.kit.process.python_command import BARE_PYTHON, PYTHON
from minik8s.kit.rootless import id_mappings, pod, run_as_namespace_root
from minik8s.kit.rootless.files_of_other_users import delete_tree_of_any_owner
from minik8s.kit.rootless.socket_broker import SocketBroker
from minik8s.node.runtime.engines import recursive_readonly, shim, uncancellable_threads, unenforced_security
from minik8s.node.runtime.engines.container_processes import MARK, has_mark
from minik8s.node.runtime.engines.cpu_totals import CpuTotals
from minik8s.node.runtime.engines.engine import (
    ContainerExit,
    ContainerResourceUsage,
    EngineContainerSpec,
    PreparedContainer,
    ProgramStartError,
)
from minik8s.node.runtime.engines.exec_command import ExecSpec
from minik8s.node.runtime.engines.launch import ShimmedProgram, launch, read_exit
from minik8s.node.runtime.engines.oci import image_copies, overlay, processes
from minik8s.node.runtime.engines.oci.system_programs import SystemPrograms
from minik8s.node.runtime.engines.process_records import ProcessIdentity, read_process_identity, write_process_identity
from minik8s.node.runtime.engines.rootless_images import bundle as bundles
from minik8s.node.runtime.engines.rootless_images import shared_processes, start
from minik8s.node.runtime.engines.rootless_images.pod_network import PodNetworkRelay
from minik8s.node.runtime.engines.rootless_images.pod_network_settings import PodNetworkSettings
from minik8s.node.runtime.engines.stop_signals import send_stop_signal
from minik8s.node.runtime.errors import failed_precondition
from minik8s.node.runtime.images.store import ImageStore
from minik8s.node.runtime.state import RuntimeStateStore, SandboxRecord
from minik8s.wire.cri.api_pb2 import NamespaceMode

log = get_logger(__name__)

POLL_S = 0.005
START_TIMEOUT_S = 120.0
# Python would compile a script anew for each container and each probe, but has the bytecode of a module.
_IMPORT_START = "import sys; sys.path.append(sys.argv.pop(1)); import start; start.main()"
_START = (*BARE_PYTHON, "-Bc", _IMPORT_START, str(Path(start.__file__).parent))
# Files in the sandbox's directory.
_FIRST = "first"  # identifies the pod's first process
_LOG = "first.log"  # its error messages


class RootlessImageEngine:
    """Runs containers from images without root.

    Another engine manages the sandboxes; `ensure_pod_first_process` adds the pod's network.
    """

    def __init__(self, state: RuntimeStateStore, store: ImageStore, programs: SystemPrograms) -> None:
        self._programs = programs
        self._state = state
        self._store = store
        self._relay_tasks: dict[str, asyncio.Task[None]] = {}
        self._start_locks: dict[str, asyncio.Lock] = {}
        self._relays: dict[str, PodNetworkRelay] = {}
        self._exec_count = 0
        self._cpu_totals = CpuTotals()
        self.on_port_conflict_changed: Callable[[str], None] = lambda sandbox_id: None
        self.on_network_lost: Callable[[str], None] = lambda sandbox_id: None

    async def ensure_pod_first_process(self, sandbox_id: str, around: PodNetworkSettings) -> ProcessIdentity:
        """Returns the pod's first process, and starts it if necessary. Raises ProgramStartError, OSError."""
        home = self._state.sandbox_directory(sandbox_id)
        async with self._start_locks.setdefault(sandbox_id, asyncio.Lock()):  # several containers may start at once
            first_process = read_process_identity(home / _FIRST)
            if first_process is None or not first_process.is_alive():
                first_process = await uncancellable_threads.run_to_completion(_start_first_process, home, around)
            await _wait_for_network(home, first_process)
            if sandbox_id not in self._relay_tasks:
                sockets = await asyncio.to_thread(_request_relay_sockets, home)
                on_change = partial(self.on_port_conflict_changed, sandbox_id)
                gate, port = SocketBroker(home / pod.GATE), pod.relay_port(first_process.pid)
                relay = PodNetworkRelay(gate, around, first_process.pid, sockets, on_change, port)
                self._relays[sandbox_id] = relay
                relaying = _run_pod_network(relay, sandbox_id, first_process, self.on_network_lost)
                self._relay_tasks[sandbox_id] = asyncio.create_task(relaying)
                await asyncio.sleep(0)  # The relay must listen before a container starts.
        return first_process

    def port_conflict(self, sandbox_id: str) -> str:
        """Returns who has a port of the pod on the machine; "" if nobody has."""
        relay = self._relays.get(sandbox_id)
        return relay.port_conflict if relay else ""

    def has_pod(self, sandbox_id: str) -> bool:
        """Returns whether the pod has got its first process, possibly from an earlier run of the runtime."""
        return (self._state.sandbox_directory(sandbox_id) / _FIRST).exists()

    def has_running_first_process(self, sandbox_id: str) -> bool:
        """Returns whether the process runs that has the pod's network and its /dev/shm."""
        first_process = read_process_identity(self._state.sandbox_directory(sandbox_id) / _FIRST)
        return first_process is not None and first_process.is_alive()

    def stop_pod_process_and_network(self, sandbox_id: str) -> None:
        """Ends the pod's first process and network. Does nothing if the pod has none."""
        self._start_locks.pop(sandbox_id, None)
        self._relays.pop(sandbox_id, None)
        if relay_task := self._relay_tasks.pop(sandbox_id, None):
            relay_task.cancel()
        shared_processes.stop_pause_process(self._state.sandbox_directory(sandbox_id))
        record_file = self._state.sandbox_directory(sandbox_id) / _FIRST
        if (first_process := read_process_identity(record_file)) and first_process.is_alive():
            with suppress(ProcessLookupError):
                os.kill(first_process.pid, signal.SIGKILL)
        record_file.unlink(missing_ok=True)

    def open_pod_sockets(self, record: SandboxRecord) -> Iterator[tuple[socket.socket, str]]:
        broker = SocketBroker(self._state.sandbox_directory(record.id) / pod.GATE)
        for address in dict.fromkeys((record.ip or "127.0.0.1", "127.0.0.1")):
            connection = broker.create_socket(socket.SOCK_STREAM)
            connection.bind(("127.0.0.1", 0))  # As with containerd, a forwarded connection comes from localhost.
            yield connection, address
        yield broker.create_socket(socket.SOCK_STREAM, socket.AF_INET6), "::1"

    def remove_orphans(self, container_ids: Collection[str]) -> None:
        current_holders = set(map(self._image_holder_name, container_ids))
        own_prefix = self._image_holder_name("")
        for holder in self._store.holders():
            if holder.startswith(own_prefix) and holder not in current_holders:
                self._store.release_image(holder)

    def prepare_container(self, bundle: EngineContainerSpec, ip: str, *, is_any: bool = False) -> PreparedContainer:
        self._target_pid(bundle)  # raises an error if the target has ended
        if is_any:
            image, mounts = self._programs.create_image(
                bundle.home, bundle.config.mounts, has_recursive_readonly=recursive_readonly.is_supported()
            )
        else:
            image, mounts = self._store.hold_image(bundle.config.image.image, self._image_holder_name(bundle.id)), []
        shared_memory = self._state.sandbox_directory(bundle.sandbox_id) / pod.SHARED_MEMORY
        user = bundles.write_bundle(bundle, image, ip, shared_memory=shared_memory, image_mounts=mounts)
        shim.make_pipes(bundle.home, has_stdin=bundle.config.stdin, has_terminal=bundle.config.tty)

        fields = list(unenforced_security.BY_IMAGES)
        if id_mappings.has_only_root():
            fields += ["fsGroup", "supplementalGroups"]
        unenforced = unenforced_security.requested_among(bundle, set(fields))
        if user.uid and id_mappings.has_only_root():
            unenforced.append(unenforced_security.PERMISSIONS_OF_USER)
        image_ref = next(iter(image.repo_digests), image.id)
        return PreparedContainer(image_ref, uid=user.uid, groups=user.groups, unenforced=unenforced, image_id=image.id)

    def discard_container(self, bundle: EngineContainerSpec) -> None:
        self._cpu_totals.forget(bundle.id)
        self._store.release_image(self._image_holder_name(bundle.id))
        for name in ("upper", "work", "rootfs", image_copies.VOLUMES):
            delete_tree_of_any_owner(bundle.home / name)

    async def start(self, bundle: EngineContainerSpec, around: PodNetworkSettings) -> ShimmedProgram:
        first_process = await self.ensure_pod_first_process(bundle.sandbox_id, around)
        target = self._target_pid(bundle)
        if bundle.config.linux.security_context.namespace_options.pid == NamespaceMode.POD:
            sandbox = self._state.sandbox_directory(bundle.sandbox_id)
            async with self._start_locks[bundle.sandbox_id]:
                target = await uncancellable_threads.run_to_completion(
                    shared_processes.ensure_pause_process, sandbox, first_process
                )
        argv = [*_START, str(bundle.home), str(first_process.pid), str(target)]
        task = ExecSpec(argv, bundle.home, {"PATH": shim.TOOLS, MARK: str(bundle.home)})
        program = await launch(bundle.home, task, has_terminal=bundle.config.tty)
        try:
            await _wait_until_started(bundle.home)
        except BaseException:
            self.kill(bundle)
            await program.wait()
            program.close()
            raise
        return program

    def exec_spec(self, bundle: EngineContainerSpec, argv: Sequence[str], *, has_terminal: bool) -> ExecSpec:
        program = _main_process(bundle.home)
        if program is None:
            raise failed_precondition(f'container "{bundle.id}" is not running')
        extra_env = ["TERM=xterm"] if has_terminal else []
        self._exec_count += 1
        started_file = bundle.home / f"command-{self._exec_count}"
        command_line = [
            *_START,
            str(started_file),
            str(program.pid),
            "--",
            *extra_env,
            "--",
            *argv,
        ]
        ptmx = Path(f"/proc/{program.pid}/root/dev/pts/ptmx")
        return ExecSpec(command_line, bundle.home, {"PATH": shim.TOOLS, MARK: str(bundle.home)}, started_file, ptmx)

    def terminate(self, bundle: EngineContainerSpec) -> bool:
        if program := _main_process(bundle.home):
            with suppress(OSError):  # it has ended, or its files are being deleted
                return send_stop_signal(program.pid, bundles.stop_signal(bundle.home))
        return True

    def kill(self, bundle: EngineContainerSpec) -> None:
        if program := _main_process(bundle.home):
            processes.kill(program.pid)
        # The program may not have its mount namespace yet, or may not exist yet.
        process = program or read_process_identity(bundle.home / "pid")
        if process and process.is_alive():
            with suppress(ProcessLookupError):
                os.kill(process.pid, signal.SIGKILL)

    def collect_exit(self, bundle: EngineContainerSpec) -> ContainerExit | None:
        return read_exit(bundle.home)

    def list_pids(self, containers: Sequence[EngineContainerSpec]) -> Mapping[str, Sequence[int]]:
        """Returns the processes of running containers by ID.

        For each command, start.py waits among them. It has the mark, which no program gets, and is left out.
        """
        pids = processes.list_pids(_main_pids(containers))
        return {
            bundle.id: [pid for pid in pids.get(bundle.id, ()) if not has_mark(pid, bundle.home)]
            for bundle in containers
        }

    def usage(self, containers: Sequence[EngineContainerSpec]) -> Mapping[str, ContainerResourceUsage]:
        return self._cpu_totals.accumulate(processes.usages(_main_pids(containers)))

    def writable_layer(self, bundle: EngineContainerSpec) -> Sequence[MeasuredTree]:
        return overlay.writable_layer(bundle.home)

    def _target_pid(self, bundle: EngineContainerSpec) -> int:
        """Returns the process whose PID namespace the container joins, or 0. Raises ProgramStartError."""
        options = bundle.config.linux.security_context.namespace_options
        if options.pid != NamespaceMode.TARGET:
            return 0
        target = _main_process(self._state.container_directory(options.target_id))
        if target is None:
            raise ProgramStartError(f'target container "{options.target_id}" is not running')
        return target.pid

    def _image_holder_name(self, container_id: str) -> str:
        """Returns a container's name in the image store, which other runtimes may share."""
        return f"{hashlib.sha256(bytes(self._state.root)).hexdigest()[:16]}.{container_id}"


def _request_relay_sockets(home: Path) -> pod.RelaySockets | None:
    """Returns None for a pod that release 0.5 or before has started, or if the kernel lacks a feature."""
    try:
        return pod.request_relay_sockets(home)
    except OSError as error:
        log.warning("closed ports will look open to a pod", sandbox=home.name, error=str(error))
        return None


async def _run_pod_network(
    relay: PodNetworkRelay, sandbox_id: str, first_process: ProcessIdentity, on_lost: Callable[[str], None]
) -> None:
    """Runs the relay until cancelled. Calls `on_lost` if it fails, or if the first process ends."""
    loop = asyncio.get_running_loop()

    def notice_exit() -> None:
        loop.remove_reader(pidfd)
        log.warning("pod has lost its network", sandbox=sandbox_id, error="its first process has ended")
        on_lost(sandbox_id)

    try:
        with ExitStack() as cleanup:
            pidfd = system_calls.pidfd_open(first_process.pid)
            cleanup.callback(os.close, pidfd)
            loop.add_reader(pidfd, notice_exit)
            cleanup.callback(loop.remove_reader, pidfd)
            await relay.run()
    except* OSError as error:
        log.warning("pod has lost its network", sandbox=sandbox_id, error=str(error.exceptions[0]))
    except* Exception:  # Nothing awaits this task.
        log.error("pod has lost its network", sandbox=sandbox_id, exc_info=True)
    on_lost(sandbox_id)


async def _wait_until_started(home: Path) -> None:
    """Waits until start.py has executed the container's program. Raises ProgramStartError."""
    launcher = read_process_identity(home / "pid")
    try:
        async with asyncio.timeout(START_TIMEOUT_S):
            while True:
                # Check this first, as a short program may have ended already.
                has_launcher_ended = not (launcher and launcher.is_alive())
                if (home / start.STARTED).exists():
                    return
                if has_launcher_ended:
                    break
                await asyncio.sleep(POLL_S)
    except TimeoutError as error:
        raise ProgramStartError(f"the container did not start in {START_TIMEOUT_S:g} s") from error
    reason = ""
    with suppress(OSError):
        reason = (home / start.FAILURE).read_text(errors="replace")
    raise ProgramStartError(reason or "the container did not start, and the reason was not recorded: is the disk full?")


async def _wait_for_network(home: Path, first_process: ProcessIdentity) -> None:
    """Waits until the pod's network is ready. Raises ProgramStartError."""
    try:
        async with asyncio.timeout(START_TIMEOUT_S):
            while not (home / pod.GATE).exists():
                if not first_process.is_alive():
                    raise _first_process_error(home)
                await asyncio.sleep(POLL_S)
    except TimeoutError:
        with suppress(ProcessLookupError):
            os.kill(first_process.pid, signal.SIGKILL)
        raise ProgramStartError(f"the pod's network was not ready within {START_TIMEOUT_S:g} s") from None


def _start_first_process(home: Path, settings: PodNetworkSettings) -> ProcessIdentity:
    """Starts the first process of a pod. Raises ProgramStartError, OSError."""
    (home / pod.GATE).unlink(missing_ok=True)
    with (home / _LOG).open("wb") as log_file:
        sysctls = [f"{file}={value}" for file, value in settings.sysctl_files().items()]
        argv = [*PYTHON, "-m", pod.__name__, str(home), settings.own_ip, str(pod.RELAY_PORT), *sysctls]
        # `down` finds it by the mark if its runtime was killed.
        argv = ["/bin/sh", "-c", f'export {MARK}="$0"; exec "$@"', str(home), *argv]
        process = run_as_namespace_root.start(
            argv, stdin=subprocess.DEVNULL, stdout=log_file, stderr=log_file, start_new_session=True
        )
    # Recorded first, so that the next runtime finds the process if this one is killed.
    try:
        write_process_identity(home / _FIRST, Path(f"/proc/{process.pid}/stat").read_bytes())
    except OSError:  # for example if the disk is full
        process.kill()
        process.wait()
        raise
    first_process = read_process_identity(home / _FIRST)
    if first_process is None:
        raise _first_process_error(home)
    return first_process


def _first_process_error(home: Path) -> ProgramStartError:
    """Returns an error with the last message of the first process."""
    _, _, last_line = (home / _LOG).read_text(errors="replace").strip().rpartition("\n")
    return ProgramStartError(f"cannot create the pod's network: {last_line} (minik8s doctor shows what to change)")


def _main_pids(containers: Sequence[EngineContainerSpec]) -> dict[str, int]:
    return {bundle.id: program.pid for bundle in containers if (program := _main_process(bundle.home))}


def _main_process(home: Path) -> ProcessIdentity | None:
    """Returns process 1 of the container if it is running."""
    process = read_process_identity(home / "init")
    return process if process and process.is_alive() else None
