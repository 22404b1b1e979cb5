"""The engine `process`, the default of `minik8s up`: runs containers without root, runc or further packages.

Pods have the sandboxes and the network of the engine `oci` (oci/sandboxes.py), and rootless_images starts their
containers. The runtime must be root of a user namespace for that, as `minik8s up` makes it. Elsewhere only the image
`any` runs, which stands for the programs of this machine, with addresses in 127.0.0.0/8 (confined).
"""

import os
import socket
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial

from minik8s.api.nodes import runtime_version
from minik8s.kit.linux import kernel
from minik8s.kit.linux.privileges import is_machine_root, is_namespace_root
from minik8s.kit.linux.tree_usage import MeasuredTree
from minik8s.kit.machine.network_obstacle import find_network_obstacle
from minik8s.kit.process.errors import StartError
from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock
from minik8s.node.runtime.engines import recursive_readonly
from minik8s.node.runtime.engines.confined.engine import ConfinedEngine
from minik8s.node.runtime.engines.confined.limits import Confinement
from minik8s.node.runtime.engines.confined.sandboxes import LoopbackSandboxes
from minik8s.node.runtime.engines.confined.start import landlock_version
from minik8s.node.runtime.engines.engine import (
    ContainerExit,
    ContainerResourceUsage,
    EngineContainerSpec,
    EngineOptions,
    PreparedContainer,
)
from minik8s.node.runtime.engines.exec_command import ExecSpec
from minik8s.node.runtime.engines.launch import ShimmedProgram, find_running_program
from minik8s.node.runtime.engines.limits import container_cgroups, shown_limits
from minik8s.node.runtime.engines.limits.memory_limits import MemoryLimitWatcher
from minik8s.node.runtime.engines.oci import overlay
from minik8s.node.runtime.engines.oci.sandbox import shared_memory_directory
from minik8s.node.runtime.engines.oci.sandboxes import NetworkedSandboxes
from minik8s.node.runtime.engines.oci.system_programs import SystemPrograms
from minik8s.node.runtime.engines.rootless_images import bundle as bundles
from minik8s.node.runtime.engines.rootless_images.engine import RootlessImageEngine
from minik8s.node.runtime.engines.system_call_numbers import ARCHITECTURES
from minik8s.node.runtime.errors import unimplemented
from minik8s.node.runtime.images.store import ImageStore
from minik8s.node.runtime.images.system_image import ImageServiceWithSystemImage
from minik8s.node.runtime.isolation_warning import record_isolation_warning
from minik8s.node.runtime.state import RuntimeStateStore, SandboxRecord
from minik8s.wire.cri.api_pb2 import LinuxContainerResources, PodSandboxConfig, SecurityProfile

log = get_logger(__name__)


class ProcessEngine:
    """Runs containers in user namespaces, or else confined."""

    name = "process"
    handlers: Sequence[str] = ("process",)

    def __init__(self, state: RuntimeStateStore, options: EngineOptions, clock: Clock) -> None:
        self._confinement = _choose_confinement(options)
        """None if the node has user namespaces."""
        self.runs = runtime_version.WITHOUT_NAMESPACES if self._confinement else "programs.images"
        self.info = {"namespaces": f"no: {self._confinement.reason}" if self._confinement else "yes"}
        self.warnings = {"NoNamespaces": self._confinement.warning()} if self._confinement else {}
        if not self._confinement:
            self.warnings |= overlay.node_warnings(state.root)
        for warning in self.warnings.values():
            log.warning(warning)
        record_isolation_warning(state.root, self.warnings.get("NoNamespaces", ""))

        images = options.image_dir or state.root / "images"
        store = ImageStore(images, options.registries, options.image_pool, options.image_limits)
        self.image_service = ImageServiceWithSystemImage(store, clock, options.registry_network)
        if self._confinement:
            self.image_service.refuse_pull = self._confinement.image_refusal
        # The directory of a cluster has its keys.
        programs = SystemPrograms(options.program_path, private=[state.root, state.root.parent])
        self._images = RootlessImageEngine(
            state, store, programs, ignores_file_permissions=options.ignores_file_permissions
        )
        self._confined = ConfinedEngine(programs)
        self._sandboxes = (
            LoopbackSandboxes(state) if self._confinement else NetworkedSandboxes(state, options, has_own_users=True)
        )
        self._memory_limits = MemoryLimitWatcher(self._list_pids, self.kill, partial(shared_memory_directory, state))

    def has_recursive_readonly(self, handler: str) -> bool:
        return not self._confinement and recursive_readonly.is_supported()

    def network_error(self) -> str:
        return self._sandboxes.network_error()

    def set_pod_cidr(self, pod_cidr: str) -> None:
        self._sandboxes.set_pod_cidr(pod_cidr)

    async def adopt_sandbox(self, record: SandboxRecord) -> bool:
        return await self._sandboxes.adopt_sandbox(record)

    async def start_sandbox(self, record: SandboxRecord, config: PodSandboxConfig) -> Sequence[str]:
        return await self._sandboxes.start_sandbox(record, bundles.with_image_dns(config))

    async def stop_sandbox(self, record: SandboxRecord, config: PodSandboxConfig) -> None:
        self._images.stop_shared_processes(record.id)
        await self._sandboxes.stop_sandbox(record, config)

    def close(self) -> None:
        self._memory_limits.close()
        container_cgroups.remove_common_parent()

    def open_pod_sockets(self, record: SandboxRecord) -> Iterator[tuple[socket.socket, str]]:
        return self._sandboxes.open_pod_sockets(record)

    def remove_orphans(self, container_ids: Collection[str]) -> None:
        self._images.remove_orphans(container_ids)

    def prepare_container(self, bundle: EngineContainerSpec) -> PreparedContainer:
        reject_localhost_profiles(bundle)
        reject_cdi_hooks_and_mounts(bundle)
        is_any = self.image_service.is_system_image(bundle.config.image.image)
        if self._confinement:
            self._confinement.check_container(bundle, is_any=is_any)
            return self._confined.prepare_container(bundle, self._confinement)
        return self._images.prepare_container(bundle, is_any=is_any)

    def discard_container(self, bundle: EngineContainerSpec) -> None:
        self._images.discard_container(bundle)
        container_cgroups.remove(bundle)

    async def start(self, bundle: EngineContainerSpec) -> ShimmedProgram:
        if not container_cgroups.limits_all_memory(bundle):
            self._memory_limits.expect(bundle)
        try:
            program = await self._engine_for(bundle).start(bundle)
        except BaseException:
            self._memory_limits.finish(bundle, None)
            raise
        self._watch_memory(bundle)
        return program

    def adopt_program(self, bundle: EngineContainerSpec) -> ShimmedProgram | None:
        if program := find_running_program(bundle.home, has_terminal=bundle.config.tty):
            self._watch_memory(bundle)
        return program

    def exec_spec(self, bundle: EngineContainerSpec, argv: Sequence[str], *, has_terminal: bool) -> ExecSpec:
        return self._engine_for(bundle).exec_spec(bundle, argv, has_terminal=has_terminal)

    def terminate(self, bundle: EngineContainerSpec) -> bool:
        return self._engine_for(bundle).terminate(bundle)

    def kill(self, bundle: EngineContainerSpec) -> None:
        self._engine_for(bundle).kill(bundle)

    def collect_exit(self, bundle: EngineContainerSpec) -> ContainerExit | None:
        end = self._memory_limits.finish(bundle, self._engine_for(bundle).collect_exit(bundle))
        return container_cgroups.finish(bundle, end)

    def update_resources(self, bundle: EngineContainerSpec, resources: LinuxContainerResources) -> None:
        container_cgroups.update(bundle, resources)
        shown_limits.show_limits(bundle, resources)
        self._memory_limits.notice_new_limit()

    def notice_pod_limits(self) -> None:
        self._memory_limits.notice_new_limit()

    def usage(self, containers: Sequence[EngineContainerSpec]) -> Mapping[str, ContainerResourceUsage]:
        usages = container_cgroups.usages(containers)
        usages = {**usages, **self._memory_limits.usages([bundle for bundle in containers if bundle.id not in usages])}
        shown_limits.show_usages(containers, usages)  # A cgroup for memory may lack the controller for CPU.
        return usages

    def writable_layer(self, bundle: EngineContainerSpec) -> Sequence[MeasuredTree]:
        return self._engine_for(bundle).writable_layer(bundle)

    def _watch_memory(self, bundle: EngineContainerSpec) -> None:
        if not container_cgroups.limits_all_memory(bundle):
            self._memory_limits.watch(bundle)

    def _list_pids(self, containers: Sequence[EngineContainerSpec]) -> Mapping[str, Sequence[int]]:
        in_namespaces, others = _by_isolation(containers)
        return {**self._images.list_pids(in_namespaces), **self._confined.list_pids(others)}

    def _engine_for(self, bundle: EngineContainerSpec) -> RootlessImageEngine | ConfinedEngine:
        """A container keeps its way, although the next runtime may find the machine changed."""
        return self._images if bundles.is_image_container(bundle.home) else self._confined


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


def _choose_confinement(options: EngineOptions) -> Confinement | None:
    """Returns None if containers get namespaces. Blocks. Raises StartError if they are required, and do not work."""
    # Unless asked, the machine's root does not give pods networks, as that would change the machine's.
    is_wanted = not is_machine_root() if options.mount_namespaces is None else options.mount_namespaces
    if is_wanted and is_namespace_root() and kernel.may_mount():
        return None
    reason, remedy = _why_confined(options)
    if options.mount_namespaces:
        raise StartError(f"this host does not allow mount namespaces: {reason}")
    # Landlock alone would leave too much open.
    version = landlock_version() if os.uname().machine in ARCHITECTURES else 0
    return Confinement(
        reason=reason,
        remedy=remedy,
        landlock_version=version,
        allows_unconfined=options.allows_unconfined,
        uid=os.getuid(),
        groups=(os.getgid(), *os.getgroups()),
    )


def _why_confined(options: EngineOptions) -> tuple[str, str]:
    """Returns why containers get no namespaces, and the remedy. Blocks."""
    if obstacle := find_network_obstacle():
        return obstacle.reason, obstacle.remedy
    if options.mount_namespaces is False:
        return "they are turned off", "start the runtime without --no-mount-namespaces"
    return "the runtime is not root of one", "start the node within `unshare -Urnm`"


def _by_isolation(
    containers: Sequence[EngineContainerSpec],
) -> tuple[list[EngineContainerSpec], list[EngineContainerSpec]]:
    """Returns the containers in namespaces, and the others."""
    in_namespaces: list[EngineContainerSpec] = []
    others: list[EngineContainerSpec] = []
    for bundle in containers:
        (in_namespaces if bundles.is_image_container(bundle.home) else others).append(bundle)
    return in_namespaces, others
