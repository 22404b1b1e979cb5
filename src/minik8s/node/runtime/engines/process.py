"""The engine `process`: runs containers as programs of the host, without root, images or additional packages.

A container has its own session, environment and directory (`ROOT/containers/ID/rootfs`). It also has its own view of
the file system (mount_namespace.py), or links to its volumes if the host allows no mount namespaces (volume_links.py).
It has its own PID namespace (namespace.py), in which its program is process 1. If the host allows none, signal_guard.py
protects the machine's process 1. There are no resource limits and no further isolation. shim.py starts the programs.
"""

import asyncio
import contextlib
import os
import signal
import socket
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path

from msgspec.structs import replace

from minik8s.kit.linux import kernel
from minik8s.kit.linux.search_paths import SYSTEM_PATH
from minik8s.kit.process.log import get_logger
from minik8s.kit.process.run import StartError
from minik8s.kit.rootless.privileged_port_mapping import reachable_port
from minik8s.kit.time.clock import Clock
from minik8s.node.runtime.engines import (
    mount_namespace,
    namespace,
    pause,
    recursive_readonly,
    shim,
    signal_guard,
    volume_links,
)
from minik8s.node.runtime.engines.container_paths import ContainerPaths
from minik8s.node.runtime.engines.container_processes import MARK, list_container_processes
from minik8s.node.runtime.engines.engine import (
    ContainerExit,
    ContainerResourceUsage,
    EngineContainerSpec,
    EngineOptions,
    PreparedContainer,
    ProgramStartError,
)
from minik8s.node.runtime.engines.exec_command import ExecSpec
from minik8s.node.runtime.engines.exposed_files import refuse_exposed_files
from minik8s.node.runtime.engines.kill import kill_processes
from minik8s.node.runtime.engines.launch import ShimmedProgram, find_running_program, launch, read_exit
from minik8s.node.runtime.engines.loopback import LoopbackAddressAllocator
from minik8s.node.runtime.engines.name_lookup_mounts import NameLookupMountKeeper
from minik8s.node.runtime.engines.process_records import ProcessIdentity, read_process_identity
from minik8s.node.runtime.engines.program_privileges import RuntimeUser, decide_privileges, requested_uid
from minik8s.node.runtime.engines.stop_signals import send_stop_signal
from minik8s.node.runtime.engines.writable_layer import DiskUsage, disk_usage_of_changed_files
from minik8s.node.runtime.errors import failed_precondition, invalid_argument, operation_failed, unimplemented
from minik8s.node.runtime.images.host_programs import with_system_directories
from minik8s.node.runtime.images.stub_image_service import StubImageService, image_id
from minik8s.node.runtime.mount_warning import SEE_DOCTOR, record_mount_warning
from minik8s.node.runtime.state import RuntimeStateStore, SandboxRecord
from minik8s.wire.cri.api_pb2 import LinuxContainerResources, NamespaceMode, PodSandboxConfig, SecurityProfile

log = get_logger(__name__)

_UNMOUNTED = (
    "volumes cannot be mounted, so they are below $CONTAINER_ROOT, and a pod that writes to a mountPath writes to "
    "this machine's own directory"
)
EXPOSED = "pods can send signals to this machine's processes"

PATH = SYSTEM_PATH
_API_PORT = "KUBERNETES_SERVICE_PORT"
_NOT_EXECUTABLE = 126  # the exit code with which a shell reports this


class ProcessEngine:
    """Runs containers as programs of the host."""

    name = "process"
    handlers: Sequence[str] = ("process",)
    runs = "programs"

    def __init__(self, state: RuntimeStateStore, options: EngineOptions, clock: Clock) -> None:
        self.image_service = StubImageService(state.root, clock)
        self.path = with_system_directories(options.program_path)
        """The PATH of containers that do not set their own."""
        self._state = state
        self._addresses = LoopbackAddressAllocator(state)
        self._name_lookup_mounts = NameLookupMountKeeper()

        self.info: dict[str, str] = {}
        self.warnings: dict[str, str] = {}
        self._is_guarded = False
        self._namespaces = self._detect_mount_namespaces(options.mount_namespaces) or self._detect_pid_namespaces()
        self.info.setdefault("pidNamespaces", "yes")
        log.info("namespaces of containers", **self.info)
        if warning := self.warnings.get("NoPidNamespaces"):
            log.warning(warning)

        is_confined = kernel.is_in_user_namespace() or bool(self._namespaces and self._namespaces.is_user)
        self._user = RuntimeUser(os.getuid(), os.getgid(), may_switch=os.getuid() == 0 and not is_confined)
        self._cpu_times: dict[str, tuple[int, int]] = {}
        """The CPU time by container: of its processes at the last measurement, and the total since its start."""

    def _detect_mount_namespaces(self, are_required: bool | None) -> namespace.NamespaceSupport | None:
        """Returns the namespaces if they include mounts, and otherwise records why not. Raises StartError.

        `are_required` is True if the runtime must not start without them, False if it must not use them, and None if
        it uses them where it can.
        """
        support_or_reason: namespace.NamespaceSupport | str = "disabled"
        if are_required is not False:
            support_or_reason = namespace.detect_namespaces(self._state.root / "probe", has_view=True)
        if not isinstance(support_or_reason, str):
            self.info["mountNamespaces"] = "yes"
            record_mount_warning(self._state.root, "")
            return support_or_reason

        reason = support_or_reason
        if are_required:
            raise StartError(f"this host does not allow mount namespaces: {reason}")
        self.info["mountNamespaces"] = f"no: {reason}"
        if are_required is None:
            self.warnings["NoMountNamespaces"] = f"{_UNMOUNTED}: {reason}. {SEE_DOCTOR}"
        record_mount_warning(self._state.root, self.warnings.get("NoMountNamespaces", ""))
        return None

    def _detect_pid_namespaces(self) -> namespace.NamespaceSupport | None:
        """Returns the namespaces without mounts. If there are none, records why, and turns on the signal guard."""
        support_or_reason = namespace.detect_namespaces(self._state.root / "probe", has_view=False)
        if not isinstance(support_or_reason, str):
            return support_or_reason

        reason = support_or_reason
        self.info["pidNamespaces"] = f"no: {reason}"
        guard_error = signal_guard.unsupported_reason()
        self._is_guarded = not guard_error
        extent = f"including process 1 ({guard_error})" if guard_error else "except process 1"
        self.warnings["NoPidNamespaces"] = f"{EXPOSED}, {extent}: this host does not allow PID namespaces: {reason}"
        return None

    def has_recursive_readonly(self, handler: str) -> bool:
        return bool(self._namespaces and self._namespaces.has_view) and recursive_readonly.is_supported()

    def network_error(self) -> str:
        return self._addresses.network_error()

    def set_pod_cidr(self, pod_cidr: str) -> None:
        self._addresses.set_pod_cidr(pod_cidr)

    async def adopt_sandbox(self, record: SandboxRecord) -> bool:
        home = self._state.sandbox_directory(record.id)
        if pause.was_started(home) and not pause.find_process(home):
            return False
        self._addresses.reserve_existing(record)
        return True

    async def start_sandbox(self, record: SandboxRecord, config: PodSandboxConfig) -> Sequence[str]:
        if self._namespaces and _shares_processes(config):
            home = self._state.sandbox_directory(record.id)
            await asyncio.to_thread(
                pause.start, home, self._namespaces.unshare_prefix(), self._namespaces.drop_privileges_prefix
            )
        return self._addresses.allocate(record, config)

    async def stop_sandbox(self, record: SandboxRecord, config: PodSandboxConfig) -> None:
        pause.stop(self._state.sandbox_directory(record.id))
        self._addresses.release(record)

    def close(self) -> None:
        self._name_lookup_mounts.close()

    def open_pod_sockets(self, record: SandboxRecord) -> Iterator[tuple[socket.socket, str]]:
        yield socket.socket(), record.ip or "127.0.0.1"
        if not record.ip:  # The machine's loopback addresses belong only to pods in its network.
            yield socket.socket(socket.AF_INET6), "::1"

    def remove_orphans(self, container_ids: Collection[str]) -> None:
        pass

    def prepare_container(self, bundle: EngineContainerSpec) -> PreparedContainer:
        reject_localhost_profiles(bundle)
        reject_cdi_hooks_and_mounts(bundle)
        reject_image_volumes(bundle)
        shim.make_pipes(bundle.home, has_stdin=bundle.config.stdin, has_terminal=bundle.config.tty)
        privileges = decide_privileges(bundle, self._user)
        if privileges.options:
            for name in ("out", "err"):  # Another user must be able to open /dev/stdout. The directory is private.
                (bundle.home / name).chmod(0o666)
        self._pid_namespace_target(bundle)  # raises an error if the target has ended
        if self._namespaces and self._namespaces.has_view:
            mount_namespace.prepare_rootfs(bundle, has_proc=self._namespaces.has_proc)
        else:
            uid = requested_uid(bundle, self._user) if self._user.may_switch else self._user.uid
            refuse_exposed_files(bundle, uid=uid)
            volume_links.link_volumes(bundle)
        check_container_has_command(bundle, self.path)
        return PreparedContainer(image_id(bundle.config.image.image), unenforced=privileges.unenforced)

    def discard_container(self, bundle: EngineContainerSpec) -> None:
        self._cpu_times.pop(bundle.id, None)
        self._name_lookup_mounts.forget(bundle.home)

    async def start(self, bundle: EngineContainerSpec) -> ShimmedProgram:
        config = bundle.config
        try:
            command_spec = self._restricted_exec_spec(bundle, [*config.command, *config.args])
        except OSError as error:
            raise ProgramStartError(f'chdir "{config.working_dir}": {error.strerror}') from error
        if mount_namespace.uses_mount_namespace(bundle.home) and not (self._namespaces and self._namespaces.has_view):
            raise ProgramStartError(
                "the container was created for a mount namespace, which this runtime does not support"
            )
        if self._namespaces:
            command_spec = replace(
                command_spec,
                argv=[*self._namespaces.drop_privileges_prefix, *command_spec.argv],
                enter=self._namespaces.unshare_prefix(self._pid_namespace_target(bundle)),
                arrange=self._namespaces.mount_setup_script(bundle.home),
            )
        program = await launch(bundle.home, command_spec, has_terminal=config.tty)
        self._name_lookup_mounts.watch(bundle.home)
        return program

    def adopt_program(self, bundle: EngineContainerSpec) -> ShimmedProgram | None:
        self._name_lookup_mounts.watch(bundle.home)
        return find_running_program(bundle.home, has_terminal=bundle.config.tty)

    def exec_spec(self, bundle: EngineContainerSpec, argv: Sequence[str], *, has_terminal: bool) -> ExecSpec:
        try:
            command_spec = self._restricted_exec_spec(bundle, argv)
        except OSError as error:
            raise operation_failed(f'chdir "{bundle.config.working_dir}": {error.strerror}') from error
        program = _main_process(bundle)
        enter = None
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if program and program.is_alive():  # Otherwise its PID may be that of a process outside of the container.
                enter = namespace.nsenter_prefix(program.pid, command_spec.cwd)
        if enter is None:
            raise failed_precondition(f'container "{bundle.id}" is not running')
        if enter:  # It is empty if the program has no namespaces of its own.
            command_spec = replace(command_spec, cwd=bundle.home, enter=enter)
        if has_terminal:
            command_spec = replace(command_spec, env={"TERM": "xterm", **command_spec.env})
        return command_spec

    def terminate(self, bundle: EngineContainerSpec) -> bool:
        # As in containerd, only the program gets the signal.
        program = _main_process(bundle)
        if program is None or not program.is_alive():
            return True
        return send_stop_signal(program.pid, signal.SIGTERM)

    def kill(self, bundle: EngineContainerSpec) -> None:
        processes = list_container_processes({str(bundle.home): _main_process(bundle)})
        kill_processes(process.pid for process in processes)

    def collect_exit(self, bundle: EngineContainerSpec) -> ContainerExit | None:
        container_exit = read_exit(bundle.home)
        self.kill(bundle)
        return container_exit

    def update_resources(self, bundle: EngineContainerSpec, resources: LinuxContainerResources) -> None:
        """Does nothing, as this engine has no limits."""

    def usage(self, bundles: Sequence[EngineContainerSpec]) -> Mapping[str, ContainerResourceUsage]:
        usages: dict[str, ContainerResourceUsage] = {}
        ids_by_home = {str(bundle.home): bundle.id for bundle in bundles}
        programs = {str(bundle.home): _main_process(bundle) for bundle in bundles}
        for process in list_container_processes(programs):
            container_id = ids_by_home[process.home]
            if container_id in usages:
                usages[container_id] += process.usage()
            else:
                usages[container_id] = process.usage()
        return {
            container_id: replace(usage, cpu_ns=self._total_cpu_ns(container_id, usage.cpu_ns))
            for container_id, usage in usages.items()
        }

    def writable_layer_usage(self, bundle: EngineContainerSpec) -> DiskUsage:
        """Counts only files that are deleted with the container; others belong to the machine."""
        return disk_usage_of_changed_files(bundle.home / "pid", bundle.home / "rootfs")

    def _restricted_exec_spec(self, bundle: EngineContainerSpec, command: Sequence[str]) -> ExecSpec:
        """Returns the specification for a command with the container's privileges. Raises as `_command_exec_spec`."""
        spec = _command_exec_spec(bundle, command, self.path)
        prefix = namespace.setpriv_prefix(decide_privileges(bundle, self._user).options)
        return replace(spec, argv=[*prefix, *spec.argv], is_guarded=self._is_guarded)

    def _pid_namespace_target(self, bundle: EngineContainerSpec) -> int | None:
        """Returns a process whose PID namespace the container joins, or None for a new namespace.

        Raises ProgramStartError.
        """
        options = bundle.config.linux.security_context.namespace_options
        home = self._state.sandbox_directory(bundle.sandbox_id)
        if self._namespaces is None:
            return None
        if options.pid == NamespaceMode.TARGET:
            target = read_process_identity(self._state.container_directory(options.target_id) / "pid")
            if target is None or not target.is_alive():
                raise ProgramStartError(f'target container "{options.target_id}" is not running')
        elif options.pid == NamespaceMode.POD and pause.was_started(home):
            target = pause.find_process(home)
            if target is None:
                raise ProgramStartError("the first process of the pod's shared PID namespace has ended")
        else:
            return None
        return None if namespace.shares_namespace(target.pid, "pid") else target.pid

    def _total_cpu_ns(self, container_id: str, cpu_ns: int) -> int:
        """Returns the total CPU time, which never decreases, even if ended processes are missing in `cpu_ns`."""
        previous_ns, total_ns = self._cpu_times.get(container_id, (0, 0))
        total_ns += max(0, cpu_ns - previous_ns)
        self._cpu_times[container_id] = cpu_ns, total_ns
        return total_ns


def reject_localhost_profiles(bundle: EngineContainerSpec) -> None:
    """Raises CriCallError if the container needs a profile of the node, as this engine cannot apply any."""
    security = bundle.config.linux.security_context
    for name, profile in {"seccomp": security.seccomp, "AppArmor": security.apparmor}.items():
        if profile.profile_type == SecurityProfile.Localhost:
            raise unimplemented(
                f'the engine "process" cannot apply the {name} profile "{profile.localhost_ref}". Use `minik8s up '
                "--engine oci`"
            )


def reject_cdi_hooks_and_mounts(bundle: EngineContainerSpec) -> None:
    """Raises CriCallError if the container's devices need hooks or file systems, which need an OCI runtime."""
    if bundle.edits.hooks or bundle.edits.file_systems:
        action = "run hooks" if bundle.edits.hooks else f"mount a {bundle.edits.file_systems[0]['type']}"
        raise unimplemented(
            f'CDI device injection failed: the engine "process" cannot {action}. Use `minik8s up --engine oci`'
        )


def reject_image_volumes(bundle: EngineContainerSpec) -> None:
    """Raises CriCallError if the container has a volume of the type `image`."""
    if any(mount.image.image for mount in bundle.config.mounts):
        raise unimplemented('ImageVolumeMountFailed: the engine "process" has no images to mount')


def check_container_has_command(bundle: EngineContainerSpec, path: str = PATH) -> None:
    """Raises CriCallError if this engine can never run the container.

    Call it after the container's files are created.
    """
    config = bundle.config
    if config.command:
        return
    if config.args:
        # As with images without an entrypoint, the first argument is the program, as in `kubectl run x -- sh`.
        with contextlib.suppress(ProgramStartError, OSError):
            _command_exec_spec(bundle, config.args, path)
            return
    raise invalid_argument(
        f'container "{config.metadata.name}" has no command: the engine "process" runs programs of the host and '
        f'cannot run the image "{config.image.image}". Give the container a command, or use an engine that runs '
        "images: oci (runtime --engine oci), or containerd (kubelet --container-runtime-endpoint "
        "unix:///run/containerd/containerd.sock). With --engine fake, pods with any image become ready, but run nothing"
    )


def container_environment(bundle: EngineContainerSpec, place: ContainerPaths, path: str = PATH) -> dict[str, str]:
    """Returns the complete environment of a container's processes."""
    env = {"PATH": path, **place.env}
    if bundle.sandbox.hostname:
        env["HOSTNAME"] = bundle.sandbox.hostname
    if bundle.config.tty:
        env["TERM"] = "xterm"
    env |= {pair.key: pair.value.decode(errors="surrogateescape") for pair in bundle.config.envs}
    # Without root, the Service `kubernetes` is served at another port. Clients in pods take the port from here.
    if env.get(_API_PORT) == "443":
        env[_API_PORT] = str(reachable_port(env.get("KUBERNETES_SERVICE_HOST", ""), 443))
    env[MARK] = str(bundle.home)
    return env


def resolve_program(program: str, env: Mapping[str, str], place: ContainerPaths) -> str:
    """Returns the absolute path of a command, which is searched in PATH like in a shell. Raises ProgramStartError."""
    if "/" in program:
        directories = [""]
    else:
        directories = [directory for directory in env.get("PATH", PATH).split(":") if directory]
    candidates = [os.path.normpath(place.cwd / directory / program) for directory in directories]
    # Path.is_file would raise an error for a directory on PATH that is another user's.
    present = [path for path in candidates if os.path.isfile(place.outside(Path(path)))]  # noqa: PTH113
    for path in present:
        if os.access(place.outside(Path(path)), os.X_OK):
            if "=" in path:
                raise ProgramStartError(
                    f'exec: "{program}": the engine "process" cannot start a path that contains "="'
                )
            return path
    if present:
        raise ProgramStartError(f'exec: "{present[0]}": permission denied', _NOT_EXECUTABLE)
    if "/" in program:
        raise ProgramStartError(f'exec: "{program}": stat {candidates[0]}: no such file or directory')
    raise ProgramStartError(f'exec: "{program}": executable file not found in $PATH')


def _command_exec_spec(bundle: EngineContainerSpec, command: Sequence[str], path: str) -> ExecSpec:
    """Returns the specification for a command with the container's environment and working directory.

    Raises ProgramStartError, OSError.
    """
    if mount_namespace.uses_mount_namespace(bundle.home):
        paths = mount_namespace.container_paths(bundle)
    else:
        paths = volume_links.container_paths(bundle)
    env = container_environment(bundle, paths, path)
    program = resolve_program(command[0], env, paths)
    return ExecSpec([program, *command[1:]], cwd=paths.cwd, env=env)


def _shares_processes(config: PodSandboxConfig) -> bool:
    return config.linux.security_context.namespace_options.pid == NamespaceMode.POD


def _main_process(bundle: EngineContainerSpec) -> ProcessIdentity | None:
    return read_process_identity(bundle.home / "pid")
