"""Runs containers in namespaces for the engine `process` (process.py).

A container joins the namespaces of its sandbox (oci/sandbox.py): those of users, the network and IPC.
"""

import asyncio
import hashlib
import os
import signal
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO

from msgspec.structs import replace

from minik8s.kit.linux.file_trees import delete_tree
from minik8s.kit.linux.proc_files import find_living_thread
from minik8s.kit.linux.tree_usage import MeasuredTree
from minik8s.kit.process.python_command import BARE_PYTHON
from minik8s.kit.rootless import id_mappings
from minik8s.node.runtime.engines import recursive_readonly, shim, uncancellable_threads, unenforced_security
from minik8s.node.runtime.engines.container_processes import MARK, has_mark
from minik8s.node.runtime.engines.engine import (
    ContainerExit,
    EngineContainerSpec,
    PreparedContainer,
    ProgramStartError,
)
from minik8s.node.runtime.engines.exec_command import ExecSpec
from minik8s.node.runtime.engines.launch import ShimmedProgram, launch, read_exit
from minik8s.node.runtime.engines.oci import image_copies, image_volumes, overlay, processes
from minik8s.node.runtime.engines.oci.sandbox import OciSandbox
from minik8s.node.runtime.engines.oci.system_programs import SystemPrograms
from minik8s.node.runtime.engines.process_records import ProcessIdentity, read_process_identity
from minik8s.node.runtime.engines.rootless_images import bundle as bundles
from minik8s.node.runtime.engines.rootless_images import shared_processes, single_id, start
from minik8s.node.runtime.engines.stop_signals import send_stop_signal
from minik8s.node.runtime.errors import failed_precondition
from minik8s.node.runtime.images.image import Image
from minik8s.node.runtime.images.store import ImageStore
from minik8s.node.runtime.state import RuntimeStateStore
from minik8s.wire.cri.api_pb2 import ContainerConfig, NamespaceMode

POLL_S = 0.005
START_TIMEOUT_S = 120.0
# Python would compile a script anew for each container and each probe, but has the bytecode of a module.
_IMPORT_START = "import sys; sys.path.append(sys.argv.pop(1)); import start; start.main()"
_START = (*BARE_PYTHON, "-Bc", _IMPORT_START, str(Path(start.__file__).parent))


class RootlessImageEngine:
    """Starts and ends containers from images. Its methods are those of `Engine`."""

    def __init__(
        self, state: RuntimeStateStore, store: ImageStore, programs: SystemPrograms, *, ignores_file_permissions: bool
    ) -> None:
        self._ignores_file_permissions = ignores_file_permissions
        self._programs = programs
        self._state = state
        self._store = store
        self._start_locks: dict[str, asyncio.Lock] = {}
        self._exec_count = 0

    def stop_shared_processes(self, sandbox_id: str) -> None:
        """Ends the PID namespace that the pod's containers share. Does nothing if the pod has none."""
        self._start_locks.pop(sandbox_id, None)
        shared_processes.stop_pause_process(self._state.sandbox_directory(sandbox_id))

    def remove_orphans(self, container_ids: Collection[str]) -> None:
        current_holders = set(map(self._image_holder_name, container_ids))
        own_prefix = self._image_holder_name("")
        for holder in self._store.holders():
            # A holder is RUNTIME.CONTAINER, or RUNTIME.CONTAINER.VOLUME.
            container_holder = ".".join(holder.split(".")[:2])
            if holder.startswith(own_prefix) and container_holder not in current_holders:
                self._store.release_image(holder)

    def prepare_container(self, bundle: EngineContainerSpec, *, is_any: bool = False) -> PreparedContainer:
        self._target_pid(bundle)  # raises an error if the target has ended
        if is_any:
            image, mounts = self._programs.create_image(
                bundle.home, bundle.config.mounts, has_recursive_readonly=recursive_readonly.is_supported()
            )
        else:
            image, mounts = self._store.hold_image(bundle.config.image.image, self._image_holder_name(bundle.id)), []
        home = self._state.sandbox_directory(bundle.sandbox_id)
        sandbox = OciSandbox(bundle.sandbox_id, home, bundle.sandbox, has_own_users=True)
        user = bundles.write_bundle(self._with_image_volumes(bundle), image, sandbox, image_mounts=mounts)
        shim.make_pipes(bundle.home, has_stdin=bundle.config.stdin, has_terminal=bundle.config.tty)
        os.mkfifo(bundle.home / start.REPORT, 0o600)

        fields = list(unenforced_security.BY_IMAGES)
        if id_mappings.has_only_root():
            fields += ["fsGroup", "supplementalGroups"]
        unenforced = unenforced_security.requested_among(bundle, set(fields))
        if user.uid and id_mappings.has_only_root():
            if not self._ignores_file_permissions:
                raise single_id.refusal_of_user(user.uid)
            unenforced.append(unenforced_security.PERMISSIONS_OF_USER)
        image_ref = next(iter(image.repo_digests), image.id)
        return PreparedContainer(image_ref, uid=user.uid, groups=user.groups, unenforced=unenforced, image_id=image.id)

    def _with_image_volumes(self, bundle: EngineContainerSpec) -> EngineContainerSpec:
        """Mounts the image volumes, and returns the container with their paths."""

        def hold_volume_image(name: str, number: int) -> Image:
            return self._store.hold_image(name, self._image_holder_name(f"{bundle.id}.{number}"))

        config = ContainerConfig()
        config.CopyFrom(bundle.config)
        del config.mounts[:]
        config.mounts.extend(image_volumes.mount(bundle.home, bundle.config.mounts, hold_volume_image))
        return replace(bundle, config=config)

    def discard_container(self, bundle: EngineContainerSpec) -> None:
        image_volumes.unmount(bundle.home)
        self._store.release_image(self._image_holder_name(bundle.id))
        for number, mount in enumerate(bundle.config.mounts):
            if mount.image.image:
                self._store.release_image(self._image_holder_name(f"{bundle.id}.{number}"))
        for name in ("upper", "work", "rootfs", image_copies.VOLUMES):
            delete_tree(bundle.home / name)

    async def start(self, bundle: EngineContainerSpec) -> ShimmedProgram:
        sandbox = self._state.sandbox_directory(bundle.sandbox_id)
        target = self._target_pid(bundle)
        if bundle.config.linux.security_context.namespace_options.pid == NamespaceMode.POD:
            async with self._start_locks.setdefault(bundle.sandbox_id, asyncio.Lock()):
                target = await uncancellable_threads.run_to_completion(shared_processes.ensure_pause_process, sandbox)
        argv = [*_START, str(bundle.home), str(sandbox / "ns"), str(target)]
        task = ExecSpec(argv, bundle.home, {"PATH": shim.TOOLS, MARK: str(bundle.home)})
        with shim.open_reader(bundle.home, start.REPORT) as report:
            program = await launch(bundle.home, task, has_terminal=bundle.config.tty)
            try:
                await _wait_until_started(bundle.home, report)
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
        thread = program.pid
        with suppress(OSError):  # It has just ended, which start.py reports.
            thread = find_living_thread(program.pid)
        extra_env = ["TERM=xterm"] if has_terminal else []
        self._exec_count += 1
        started_file = bundle.home / f"command-{self._exec_count}"
        command_line = [
            *_START,
            str(started_file),
            str(thread),
            "--",
            *extra_env,
            "--",
            *argv,
        ]
        ptmx = Path(f"/proc/{thread}/root/dev/pts/ptmx")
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


async def _wait_until_started(home: Path, report: IO[bytes]) -> None:
    """Waits until start.py has executed the container's program. Raises ProgramStartError."""
    launcher = read_process_identity(home / "pid")
    message = b""
    try:
        async with asyncio.timeout(START_TIMEOUT_S):
            while True:
                # Check this first, as a short program may have ended already.
                has_launcher_ended = not (launcher and launcher.is_alive())
                if piece := report.read():
                    message += piece
                elif has_launcher_ended or (message and piece is not None):  # None: it still has a writer.
                    break
                else:
                    await asyncio.sleep(POLL_S)
    except TimeoutError as error:
        raise ProgramStartError(f"the container did not start in {START_TIMEOUT_S:g} s") from error
    if message != b"\n":
        raise ProgramStartError(message.decode(errors="replace").strip() or "the container ended before its start")


def _main_pids(containers: Sequence[EngineContainerSpec]) -> dict[str, int]:
    return {bundle.id: program.pid for bundle in containers if (program := _main_process(bundle.home))}


def _main_process(home: Path) -> ProcessIdentity | None:
    """Returns process 1 of the container if it is running."""
    process = read_process_identity(home / "init")
    return process if process and process.is_alive() else None
