"""The engine `oci`: runs containers from images with namespaces, cgroups, overlay file systems and runc.

A container's directory is an OCI bundle. Besides the files of the shim it contains:

    config.json      spec.py
    layers, upper …  overlay.py; mounted while the program is running
    volumes/0, 1 …   image_volumes.py
    declared/0, 1 …  declared_volumes.py
    system           system_programs.py; only for the image `any`
    init             the PID of the container's first process, written by runc
"""

import asyncio
import hashlib
import os
import signal
import socket
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from minik8s.kit.linux import kernel
from minik8s.kit.linux.file_systems import is_in_memory
from minik8s.kit.linux.privileges import is_in_user_namespace, is_namespace_root
from minik8s.kit.linux.search_paths import TOOL_PATH
from minik8s.kit.linux.tree_usage import MeasuredTree
from minik8s.kit.machine.cgroups import describe_limits_without_cgroups, read_cgroup_facts
from minik8s.kit.process.errors import StartError
from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock
from minik8s.node.runtime.engines import recursive_readonly, shim, uncancellable_threads, unenforced_security
from minik8s.node.runtime.engines.engine import (
    ContainerExit,
    ContainerResourceUsage,
    EngineContainerSpec,
    EngineOptions,
    PreparedContainer,
    ProgramStartError,
)
from minik8s.node.runtime.engines.exec_command import ExecSpec
from minik8s.node.runtime.engines.kill import parent_pid
from minik8s.node.runtime.engines.launch import ShimmedProgram, find_running_program, launch, read_exit
from minik8s.node.runtime.engines.limits import cgroup, container_cgroups, shown_limits
from minik8s.node.runtime.engines.limits.cgroup import CGROUP_PARENT
from minik8s.node.runtime.engines.limits.memory_limits import MemoryLimitWatcher
from minik8s.node.runtime.engines.oci import (
    capabilities,
    declared_volumes,
    image_copies,
    image_volumes,
    overlay,
    processes,
    system_programs,
)
from minik8s.node.runtime.engines.oci.bundle import cgroup_path, make_bundle, stop_signal
from minik8s.node.runtime.engines.oci.resources import render_resources
from minik8s.node.runtime.engines.oci.runc import Runc, check_program, find_program, last_logged_error
from minik8s.node.runtime.engines.oci.sandbox import shared_memory_directory
from minik8s.node.runtime.engines.oci.sandboxes import NetworkedSandboxes
from minik8s.node.runtime.engines.oci.spec import HostFeatures, granted_capabilities
from minik8s.node.runtime.engines.process_records import read_process_identity
from minik8s.node.runtime.engines.stop_signals import send_stop_signal
from minik8s.node.runtime.errors import CriCallError, failed_precondition
from minik8s.node.runtime.images.image import Image
from minik8s.node.runtime.images.store import ImageStore
from minik8s.node.runtime.images.system_image import ImageServiceWithSystemImage
from minik8s.node.runtime.state import RuntimeStateStore, SandboxRecord
from minik8s.wire.cri.api_pb2 import ContainerConfig, LinuxContainerResources, Mount, NamespaceMode, PodSandboxConfig

log = get_logger(__name__)

POLL_S = 0.002  # runc writes a file when the program is running
START_TIMEOUT_S = 120.0
_OOM_SCORE_ADJ_MIN = -1000  # the kernel's limit
# Texts of the node's warnings.
NO_LIMITS = ", as this node has no cgroup controller for them: minik8s doctor shows what to change"
NO_REASONS = (
    "containers that run out of memory end with the reason Error, not OOMKilled: use runc, or crun 1.15 or later"
)


class OciEngine:
    """Runs containers from images with runc or crun. Needs root, possibly of a user namespace."""

    name = "oci"
    runs = "images"

    def __init__(self, state: RuntimeStateStore, options: EngineOptions, clock: Clock) -> None:
        if not is_namespace_root():
            raise StartError("the engine oci needs root, for namespaces, mounts and cgroups; --engine process does not")
        self._state = state
        # The directory of a cluster has its keys.
        self._programs = system_programs.SystemPrograms(options.program_path, private=[state.root, state.root.parent])
        program = find_program()
        self.info = {"program": program}
        self._has_cgroups = kernel.may_create_cgroups()
        self._runc = Runc(program, state.root / "runc")
        self._handlers = {
            name: Runc(check_program(name, handler_program), state.root / "handlers" / name)
            for name, handler_program in options.runtime_handlers.items()
        }
        self.handlers: Sequence[str] = tuple(dict.fromkeys(("runc", *self._handlers)))
        self._host = _detect_host_features(state.root)
        self.warnings = self._cgroup_warnings()
        self._sandboxes = NetworkedSandboxes(state, options)
        images = options.image_dir or state.root / "images"
        self._store = ImageStore(images, options.registries, options.image_pool, options.image_limits)
        self._images = ImageServiceWithSystemImage(self._store, clock, options.registry_network)
        self.warnings |= overlay.node_warnings(state.root)
        self._exec_count = 0
        self._memory_limits = MemoryLimitWatcher(_list_pids, self.kill, partial(shared_memory_directory, state))
        self._measures_memory = not self._has_cgroups or "memory" in self._host.missing

    def _cgroup_warnings(self) -> dict[str, str]:
        if not self._has_cgroups:
            return {"NoCgroups": f"{describe_limits_without_cgroups()}{NO_LIMITS}"}
        warnings = {}
        if unlimited := read_cgroup_facts().unlimited:
            warnings["NoCgroups"] = f"{describe_limits_without_cgroups(unlimited)}{NO_LIMITS}"
        if not self._runc.keeps_cgroups:
            warnings["NoOOMKilled"] = NO_REASONS
        return warnings

    @property
    def image_service(self) -> object:
        return self._images

    def has_recursive_readonly(self, handler: str) -> bool:
        return self._handlers.get(handler, self._runc).has_recursive_readonly and recursive_readonly.is_supported()

    def network_error(self) -> str:
        return self._sandboxes.network_error()

    def set_pod_cidr(self, pod_cidr: str) -> None:
        self._sandboxes.set_pod_cidr(pod_cidr)

    def remove_orphans(self, container_ids: Collection[str]) -> None:
        current_holders = set(map(self._image_holder_name, container_ids))
        runtime_prefix = self._image_holder_name("")
        for holder in self._store.holders():
            # A holder is RUNTIME.CONTAINER, or RUNTIME.CONTAINER.VOLUME.
            container_holder = ".".join(holder.split(".")[:2])
            if holder.startswith(runtime_prefix) and container_holder not in current_holders:
                self._store.release_image(holder)

    async def adopt_sandbox(self, record: SandboxRecord) -> bool:
        sandbox = self._sandboxes.sandbox(record.id, PodSandboxConfig.FromString(record.config))
        return not sandbox.has_lost_pause_container() and await self._sandboxes.adopt_sandbox(record)

    async def start_sandbox(self, record: SandboxRecord, config: PodSandboxConfig) -> Sequence[str]:
        addresses = await self._sandboxes.start_sandbox(record, config)
        await asyncio.to_thread(self._sandboxes.sandbox(record.id, config).prepare_for_runc, self._runc)
        return addresses

    async def stop_sandbox(self, record: SandboxRecord, config: PodSandboxConfig) -> None:
        await asyncio.to_thread(self._sandboxes.sandbox(record.id, config).stop_pause_container, self._runc)
        await self._sandboxes.stop_sandbox(record, config)

    def close(self) -> None:
        self._memory_limits.close()
        cgroup.remove(CGROUP_PARENT)

    def open_pod_sockets(self, record: SandboxRecord) -> Iterator[tuple[socket.socket, str]]:
        return self._sandboxes.open_pod_sockets(record)

    def prepare_container(self, bundle: EngineContainerSpec) -> PreparedContainer:
        image, image_mounts = self._prepare_image(bundle)
        sandbox = self._sandboxes.sandbox(bundle.sandbox_id, bundle.sandbox)
        config = self._config_with_all_mounts(bundle, image, image_mounts)
        target = self._target_pid_namespace(bundle.config)
        cgroup_mounts = None
        if not self._has_cgroups or not {"cpu", "memory"}.isdisjoint(self._host.missing):
            cgroup_mounts = shown_limits.prepare(bundle, container_cgroups.create(bundle))
        user = make_bundle(
            replace(bundle, config=config),
            image,
            sandbox,
            self._host,
            target=target,
            has_cgroup=self._has_cgroups,
            cgroup_mounts=cgroup_mounts,
        )
        shim.make_pipes(bundle.home, has_stdin=bundle.config.stdin, has_terminal=bundle.config.tty)
        return PreparedContainer(
            image_ref=next(iter(image.repo_digests), image.id),
            uid=user.uid,
            groups=user.groups,
            unenforced=unenforced_security.requested_among(bundle, unenforced_security.BY_OCI),
            image_id=image.id,
        )

    def _config_with_all_mounts(
        self, bundle: EngineContainerSpec, image: Image, image_mounts: Sequence[Mount]
    ) -> ContainerConfig:
        """Mounts the image volumes, creates the image's VOLUMEs, and returns the configuration with their paths."""

        def hold_volume_image(name: str, number: int) -> Image:
            return self._store.hold_image(name, self._image_holder_name(f"{bundle.id}.{number}"))

        config = ContainerConfig()
        config.CopyFrom(bundle.config)
        del config.mounts[:]
        config.mounts.extend(image_mounts)
        config.mounts.extend(image_volumes.mount(bundle.home, bundle.config.mounts, hold_volume_image))
        config.mounts.extend(declared_volumes.create_volume_mounts(bundle.home, image.config.volumes, config.mounts))
        return config

    def discard_container(self, bundle: EngineContainerSpec) -> None:
        self.collect_exit(bundle)
        container_cgroups.remove(bundle)
        self._store.release_image(self._image_holder_name(bundle.id))
        for number, mount in enumerate(bundle.config.mounts):
            if mount.image.image:
                self._store.release_image(self._image_holder_name(f"{bundle.id}.{number}"))

    async def start(self, bundle: EngineContainerSpec) -> ShimmedProgram:
        command = self._runtime_for(bundle).run_command_line(bundle.id, bundle.home)
        task = ExecSpec(command, cwd=bundle.home, env={"PATH": TOOL_PATH})
        program = None
        if self._measures_memory:
            self._memory_limits.expect(bundle)
        try:
            await uncancellable_threads.run_to_completion(self._mount_root, bundle)
            self._check_pid_namespace(bundle)
            program = await launch(bundle.home, task, has_terminal=bundle.config.tty)
            await _wait_until_started(bundle.home, program)
        except BaseException:
            await asyncio.to_thread(self.collect_exit, bundle)
            if program:
                await program.wait()
                program.close()
            raise
        self._watch_memory(bundle)
        return program

    def adopt_program(self, bundle: EngineContainerSpec) -> ShimmedProgram | None:
        if program := find_running_program(bundle.home, has_terminal=bundle.config.tty):
            self._watch_memory(bundle)
        return program

    def exec_spec(self, bundle: EngineContainerSpec, argv: Sequence[str], *, has_terminal: bool) -> ExecSpec:
        self._exec_count += 1
        pid_file = bundle.home / f"command-{self._exec_count}"
        command = self._runtime_for(bundle).exec_command_line(bundle.id, argv, pid_file, has_terminal=has_terminal)
        return ExecSpec(command, cwd=bundle.home, env={"PATH": TOOL_PATH}, pid_file=pid_file)

    def terminate(self, bundle: EngineContainerSpec) -> bool:
        if init_pid := _init_pid(bundle.home):
            with suppress(OSError):
                return send_stop_signal(init_pid, stop_signal(bundle.home))
        return True

    def kill(self, bundle: EngineContainerSpec) -> None:
        init_pid = _init_pid(bundle.home)
        if path := cgroup_path(bundle.home):
            cgroup.kill(path)
        elif init_pid:
            processes.kill(init_pid)
        # A privileged program can leave its cgroup. The PID is read again, as it may have ended and been reused.
        if init_pid and init_pid == _init_pid(bundle.home):
            with suppress(ProcessLookupError):
                os.kill(init_pid, signal.SIGKILL)

    def collect_exit(self, bundle: EngineContainerSpec) -> ContainerExit | None:
        container_exit = self._memory_limits.finish(bundle, read_exit(bundle.home))
        path = cgroup_path(bundle.home)
        if container_exit and path and cgroup.was_oom_killed(path):
            container_exit = replace(container_exit, reason="OOMKilled")
        try:
            try:
                self._runtime_for(bundle).delete(bundle.id)
            finally:
                overlay.unmount(bundle.home)
                image_volumes.unmount(bundle.home)
        except (OSError, CriCallError) as error:
            log.warning("failed to clean up container", container=bundle.id, error=str(error))
        return container_exit

    def update_resources(self, bundle: EngineContainerSpec, resources: LinuxContainerResources) -> None:
        if cgroup_path(bundle.home):  # Without a cgroup, runc refuses every limit.
            self._runtime_for(bundle).update(bundle.id, render_resources(resources, self._host.missing))
        shown_limits.show_limits(bundle, resources)
        self._memory_limits.notice_new_limit()

    def notice_pod_limits(self) -> None:
        self._memory_limits.notice_new_limit()

    def usage(self, bundles: Sequence[EngineContainerSpec]) -> Mapping[str, ContainerResourceUsage]:
        usages = {}
        without_cgroup = []
        for bundle in bundles:
            if "memory" not in self._host.missing and (path := cgroup_path(bundle.home)):
                if usage := cgroup.usage(path):
                    usages[bundle.id] = usage
            else:
                without_cgroup.append(bundle)
        usages |= self._memory_limits.usages(without_cgroup)
        shown_limits.show_usages(bundles, usages)
        return usages

    def writable_layer(self, bundle: EngineContainerSpec) -> Sequence[MeasuredTree]:
        return overlay.writable_layer(bundle.home)

    def _watch_memory(self, bundle: EngineContainerSpec) -> None:
        if self._measures_memory:
            self._memory_limits.watch(bundle)

    def _prepare_image(self, bundle: EngineContainerSpec) -> tuple[Image, list[Mount]]:
        """Returns the container's image, and the mounts that belong to it. Raises CriCallError, OSError."""
        name = bundle.config.image.image
        if not self._images.is_system_image(name):
            return self._store.hold_image(name, self._image_holder_name(bundle.id)), []
        is_recursive = self.has_recursive_readonly(bundle.runtime_handler)
        return self._programs.create_image(bundle.home, bundle.config.mounts, has_recursive_readonly=is_recursive)

    def _mount_root(self, bundle: EngineContainerSpec) -> None:
        """Mounts the container's root directory. Raises ProgramStartError."""
        # A process that can mount file systems can make a read-only root writable. Hooks of devices write to it, too.
        is_never_written = (
            bundle.config.linux.security_context.readonly_rootfs
            and not bundle.config.CDI_devices
            and "CAP_SYS_ADMIN" not in granted_capabilities(bundle.config, self._host)
        )
        try:
            overlay.mount(bundle.home, is_fixed=is_never_written)
            overlay.remove_linked_mount_points(bundle.home)
            image_copies.copy_to_volumes(bundle.home)
        except OSError as error:
            raise ProgramStartError(
                f"cannot create the container's root directory in {bundle.home}: {error}"
            ) from error

    def _runtime_for(self, bundle: EngineContainerSpec) -> Runc:
        """Returns the OCI runtime of the container, or the default one if its handler is no longer configured."""
        return self._handlers.get(bundle.runtime_handler, self._runc)

    def _image_holder_name(self, container_id: str) -> str:
        """Returns a container's name in the image store, which other runtimes may share."""
        return f"{hashlib.sha256(bytes(self._state.root)).hexdigest()[:16]}.{container_id}"

    def _target_pid_namespace(self, config: ContainerConfig) -> str:
        """Returns the PID namespace of the target container of an ephemeral container, or ""."""
        options = config.linux.security_context.namespace_options
        if options.pid != NamespaceMode.TARGET:
            return ""
        if not (target_pid := _init_pid(self._state.container_directory(options.target_id))):
            raise failed_precondition(f'target container "{options.target_id}" is not running')
        return f"/proc/{target_pid}/ns/pid"

    def _check_pid_namespace(self, bundle: EngineContainerSpec) -> None:
        """Raises ProgramStartError if config.json names the namespace of an ended process, whose PID may be reused."""
        try:
            self._target_pid_namespace(bundle.config)
            self._sandboxes.sandbox(bundle.sandbox_id, bundle.sandbox).namespace_paths()
        except CriCallError as error:
            raise ProgramStartError(error.message) from error


def _list_pids(bundles: Sequence[EngineContainerSpec]) -> Mapping[str, Sequence[int]]:
    return processes.list_pids({bundle.id: pid for bundle in bundles if (pid := _init_pid(bundle.home))})


def _init_pid(home: Path) -> int:
    """Returns the PID of the container's first process; 0 if it has ended, as the PID may be reused."""
    runc_process = read_process_identity(home / "pid")
    with suppress(OSError, ValueError):
        init_pid = int((home / "init").read_text())
        if runc_process and parent_pid(init_pid) == runc_process.pid and runc_process.is_alive():
            return init_pid
    return 0


async def _wait_until_started(home: Path, program: ShimmedProgram) -> None:
    """Waits until runc reports the program's PID. Raises ProgramStartError."""
    try:
        async with asyncio.timeout(START_TIMEOUT_S):
            while True:
                # Check this first, as a short program may have ended already.
                has_ended = not (program.owner and program.owner.is_alive()) or (home / "exit").exists()
                if (home / "init").exists():
                    return
                if has_ended:
                    raise ProgramStartError(f"OCI runtime create failed: {last_logged_error(home / 'runc.log')}")
                await asyncio.sleep(POLL_S)
    except TimeoutError as error:
        raise ProgramStartError(f"the container did not start in {START_TIMEOUT_S:g} s") from error


def _detect_host_features(root: Path) -> HostFeatures:
    lines = (line.split() for line in Path("/proc/self/status").read_text().splitlines())
    status = {words[0]: words[1] for words in lines if len(words) > 1}  # A line is like "CapPrm: 000001ffffffffff".
    permitted_mask = int(status["CapPrm:"], 16)
    bounding_mask = int(status["CapBnd:"], 16)
    available = capabilities.from_mask(permitted_mask & bounding_mask)
    own_score = int(Path("/proc/self/oom_score_adj").read_text())
    # In a user namespace, the OOM score of a process cannot be decreased.
    can_decrease_score = "CAP_SYS_RESOURCE" in available and not is_in_user_namespace()
    id_count = min(kernel.mapped_id_count("uid"), kernel.mapped_id_count("gid"))
    score_min = _OOM_SCORE_ADJ_MIN if can_decrease_score else own_score
    unsuitable = {"memory"} if is_in_memory(root) else set()  # It would count all files of a container.
    return HostFeatures(
        machine=os.uname().machine,
        capabilities=available,
        oom_score_adj_min=score_min,
        ids=id_count,
        missing=cgroup.missing_controllers() | unsuitable,
        has_unified_cgroups=cgroup.is_unified(),
    )
