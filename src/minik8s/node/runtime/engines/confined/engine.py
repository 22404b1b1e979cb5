"""Starts and ends the containers of the engine `process` (process.py) on a node without user namespaces.

They are programs in the machine's network, with a session of their own.
"""

import signal
from collections.abc import Iterator, Mapping, Sequence

from minik8s.kit.linux.tree_usage import MeasuredTree
from minik8s.kit.process.python_command import BARE_PYTHON
from minik8s.node.runtime.engines import shim, unenforced_security
from minik8s.node.runtime.engines.confined import bundle as bundles
from minik8s.node.runtime.engines.confined import start
from minik8s.node.runtime.engines.confined.limits import Confinement
from minik8s.node.runtime.engines.container_processes import MARK, ContainerProcess, list_container_processes
from minik8s.node.runtime.engines.engine import (
    ContainerExit,
    EngineContainerSpec,
    PreparedContainer,
)
from minik8s.node.runtime.engines.exec_command import ExecSpec
from minik8s.node.runtime.engines.kill import kill_processes
from minik8s.node.runtime.engines.launch import ShimmedProgram, launch, read_exit
from minik8s.node.runtime.engines.oci.spec import command_line
from minik8s.node.runtime.engines.oci.system_programs import SystemPrograms
from minik8s.node.runtime.engines.process_records import ProcessIdentity, read_process_identity
from minik8s.node.runtime.engines.stop_signals import send_stop_signal
from minik8s.node.runtime.engines.writable_layer import files_changed_after
from minik8s.node.runtime.errors import failed_precondition
from minik8s.node.runtime.images.system_image import SYSTEM_IMAGE_ID


class ConfinedEngine:
    """Runs the programs of this machine without namespaces. Its methods are those of `Engine`."""

    def __init__(self, programs: SystemPrograms) -> None:
        self._programs = programs

    def prepare_container(self, bundle: EngineContainerSpec, confinement: Confinement) -> PreparedContainer:
        shim.make_pipes(bundle.home, has_stdin=bundle.config.stdin, has_terminal=bundle.config.tty)
        bundles.write_bundle(bundle, self._programs, confinement)
        unenforced = unenforced_security.requested_among(bundle, unenforced_security.BY_OCI)
        return PreparedContainer(SYSTEM_IMAGE_ID, unenforced=unenforced)

    async def start(self, bundle: EngineContainerSpec) -> ShimmedProgram:
        command = command_line(bundle.config, self._programs.image_config())
        return await launch(bundle.home, _confined_command(bundle, command), has_terminal=bundle.config.tty)

    def exec_spec(self, bundle: EngineContainerSpec, argv: Sequence[str], *, has_terminal: bool) -> ExecSpec:
        program = _main_process(bundle)
        if program is None or not program.is_alive():
            raise failed_precondition(f'container "{bundle.id}" is not running')
        return _confined_command(bundle, argv, ["TERM=xterm"] if has_terminal else [])

    def terminate(self, bundle: EngineContainerSpec) -> bool:
        # As in containerd, only the program gets the signal.
        program = _main_process(bundle)
        if program is None or not program.is_alive():
            return True
        return send_stop_signal(program.pid, signal.SIGTERM)

    def kill(self, bundle: EngineContainerSpec) -> None:
        kill_processes(process.pid for _, process in _processes([bundle]))

    def collect_exit(self, bundle: EngineContainerSpec) -> ContainerExit | None:
        container_exit = read_exit(bundle.home)
        self.kill(bundle)
        return container_exit

    def list_pids(self, containers: Sequence[EngineContainerSpec]) -> Mapping[str, Sequence[int]]:
        """Returns the processes of running containers by ID."""
        pids: dict[str, list[int]] = {}
        for container_id, process in _processes(containers):
            pids.setdefault(container_id, []).append(process.pid)
        return pids

    def writable_layer(self, bundle: EngineContainerSpec) -> Sequence[MeasuredTree]:
        return files_changed_after(bundle.home / "pid", bundle.home / "rootfs")


def _confined_command(bundle: EngineContainerSpec, command: Sequence[str], variables: Sequence[str] = ()) -> ExecSpec:
    """Raises CriCallError, OSError."""
    command = bundles.resolve_command(bundle.home, command)
    argv = [*BARE_PYTHON, start.__file__, str(bundle.home), *variables, "--", *command]
    return ExecSpec(argv, bundle.home, {"PATH": shim.TOOLS, MARK: str(bundle.home)})


def _processes(containers: Sequence[EngineContainerSpec]) -> Iterator[tuple[str, ContainerProcess]]:
    """Yields each process of these containers, with the ID of its container."""
    ids_by_home = {str(bundle.home): bundle.id for bundle in containers}
    for process in list_container_processes({str(bundle.home): _main_process(bundle) for bundle in containers}):
        yield ids_by_home[process.home], process


def _main_process(bundle: EngineContainerSpec) -> ProcessIdentity | None:
    return read_process_identity(bundle.home / "pid")
