"""The CRI RuntimeService: implements the calls for sandboxes and containers. server.py serves it over gRPC.

Methods have the names of CRI's calls in snake case, take its requests, return its responses and raise CriCallError. As
CRI requires, stopping or removing a missing sandbox or container succeeds.

A call is checked (request_checks.py), recorded on disk (state.py), and only then given to the engine. So the next
server finds whatever a killed one has begun.
"""

import asyncio
import contextlib
import errno
import json
import random
import socket
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator, Sequence
from pathlib import Path
from typing import Any

from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock
from minik8s.kit.time.shielded_wait import await_shielded
from minik8s.node.runtime import cdi, request_checks, runtime_status
from minik8s.node.runtime.container import Container
from minik8s.node.runtime.container_listeners import read_listeners
from minik8s.node.runtime.engines.engine import Engine
from minik8s.node.runtime.engines.oci.declared_volumes import written_volumes
from minik8s.node.runtime.errors import CriCallError, failed_precondition, invalid_argument, operation_failed
from minik8s.node.runtime.events import ContainerEventBroadcaster
from minik8s.node.runtime.inventory import SandboxAndContainerIndex
from minik8s.node.runtime.sandbox import Sandbox
from minik8s.node.runtime.shutdown import shut_down_container
from minik8s.node.runtime.shutdown_files import ShutdownFiles
from minik8s.node.runtime.state import ContainerRecord, RuntimeStateStore, SandboxRecord
from minik8s.node.runtime.stats import RuntimeStatsCollector
from minik8s.node.runtime.streaming.attach import AttachSession
from minik8s.node.runtime.streaming.exec import ExecSession
from minik8s.node.runtime.streaming.port_forward import PortForwardSession
from minik8s.node.runtime.streaming.server import StreamServer
from minik8s.wire.cri import api_pb2 as cri

log = get_logger(__name__)

_SECOND_NS = 1e9

NODE_NAME = "minik8s.io/node-name"
"""The sandbox annotation in which our kubelet passes the hostname for pods with hostNetwork."""

Spawn = Callable[[Coroutine[Any, Any, None]], object]
"""Starts a task in the server's TaskGroup."""


class RuntimeService:
    """Handles the CRI calls for all sandboxes and containers of one root directory."""

    def __init__(
        self,
        engine: Engine,
        state: RuntimeStateStore,
        streams: StreamServer,
        *,
        clock: Clock,
        rng: random.Random,
        node_files: Path | None = None,
    ) -> None:
        self._node_files = node_files
        self._engine = engine
        self._stats = RuntimeStatsCollector(engine, clock)
        self._state = state
        self._streams = streams
        self._clock = clock
        self._rng = rng
        self._index = SandboxAndContainerIndex()
        self._events = ContainerEventBroadcaster()
        self._last_ns = 0
        self._spawn: Spawn | None = None

    async def restore_state(self, spawn: Spawn) -> None:
        """Restores the sandboxes and containers of an earlier server. `spawn` runs the tasks of containers."""
        self._spawn = spawn
        for sandbox_record in self._state.load_sandboxes():
            self._index.add_sandbox(Sandbox(sandbox_record))
        async with asyncio.TaskGroup() as group:
            for sandbox in self._index.sandboxes.values():
                group.create_task(self._adopt_sandbox(sandbox))
        for record in self._state.load_containers():
            with _logging_failure("failed to adopt container", container=record.id):
                self._adopt_container(record, spawn)
        self._engine.remove_orphans(self._index.containers)

    async def stop_all(self, grace_s: float) -> None:
        """Stops all containers in parallel, then their sandboxes. `grace_s` limits the grace periods of pods."""
        async with asyncio.TaskGroup() as group:
            for container in self._index.containers.values():
                group.create_task(self._try_shut_down_container(container, grace_s))
        async with asyncio.TaskGroup() as group:
            for sandbox in self._index.sandboxes.values():
                group.create_task(self._try_stop_sandbox(sandbox))
        self._engine.close()

    # The runtime itself.

    def version(self, request: cri.VersionRequest) -> cri.VersionResponse:
        return runtime_status.version_response(self._engine)

    def status(self, request: cri.StatusRequest) -> cri.StatusResponse:
        return runtime_status.status_response(self._engine, is_verbose=request.verbose)

    def update_runtime_config(self, request: cri.UpdateRuntimeConfigRequest) -> cri.UpdateRuntimeConfigResponse:
        if pod_cidr := request.runtime_config.network_config.pod_cidr:
            self._engine.set_pod_cidr(pod_cidr)
        return cri.UpdateRuntimeConfigResponse()

    def runtime_config(self, request: cri.RuntimeConfigRequest) -> cri.RuntimeConfigResponse:
        return cri.RuntimeConfigResponse(linux=cri.LinuxRuntimeConfiguration(cgroup_driver=cri.CgroupDriver.CGROUPFS))

    # Sandboxes. A sandbox holds what the containers of a pod share, such as its address.

    async def run_pod_sandbox(self, request: cri.RunPodSandboxRequest) -> cri.RunPodSandboxResponse:
        """Creates a sandbox. It becomes ready only when the engine has set it up."""
        request_checks.check_new_sandbox(request, self._index.sandboxes.values(), self._engine)
        config = request.config
        config.hostname = config.hostname or config.annotations.get(NODE_NAME, "")
        record = SandboxRecord(
            id=self._new_id(),
            config=config.SerializeToString(),
            created_at_ns=self._now_ns(),
            runtime_handler=request.runtime_handler,
            ready=False,
        )
        # Save the record first: if this server is killed now, the next one gets the request to remove the sandbox.
        self._state.save_sandbox(record)
        sandbox = Sandbox(record)
        self._index.add_sandbox(sandbox)
        addresses = await self._start_sandbox(sandbox, config)
        record.ip = addresses[0] if addresses else ""
        record.additional_ips = tuple(addresses[1:])
        record.ready = True
        self._state.save_sandbox(record)
        return cri.RunPodSandboxResponse(pod_sandbox_id=record.id)

    async def stop_pod_sandbox(self, request: cri.StopPodSandboxRequest) -> cri.StopPodSandboxResponse:
        """Kills the containers of a sandbox, and frees its address. Their records stay until it is removed."""
        if sandbox := self._index.find_sandbox(request.pod_sandbox_id):
            sandbox.is_ending = True
            containers = self._index.sandbox_containers(sandbox.record.id)
            # A TaskGroup would wrap a CriCallError in an exception group.
            await asyncio.gather(*(container.stop(0) for container in containers))
            await self._stop_sandbox(sandbox)
        return cri.StopPodSandboxResponse()

    async def remove_pod_sandbox(self, request: cri.RemovePodSandboxRequest) -> cri.RemovePodSandboxResponse:
        if sandbox := self._index.find_sandbox(request.pod_sandbox_id):
            sandbox_id = sandbox.record.id
            await self.stop_pod_sandbox(cri.StopPodSandboxRequest(pod_sandbox_id=sandbox_id))
            for container in self._index.sandbox_containers(sandbox_id):
                await self.remove_container(cri.RemoveContainerRequest(container_id=container.record.id))
            if self._index.remove_sandbox(sandbox):
                await self._state.run_blocking(self._state.drop_sandbox, sandbox_id)
        return cri.RemovePodSandboxResponse()

    def update_pod_sandbox_resources(
        self, request: cri.UpdatePodSandboxResourcesRequest
    ) -> cri.UpdatePodSandboxResourcesResponse:
        """Records the limits of a pod as a whole. Engines without cgroups find them in its configuration."""
        sandbox = self._index.get_sandbox(request.pod_sandbox_id)
        sandbox.config.linux.resources.CopyFrom(request.resources)
        sandbox.record.config = sandbox.config.SerializeToString()
        self._state.save_sandbox(sandbox.record)
        self._engine.notice_pod_limits()
        return cri.UpdatePodSandboxResourcesResponse()

    def pod_sandbox_status(self, request: cri.PodSandboxStatusRequest) -> cri.PodSandboxStatusResponse:
        sandbox = self._index.get_sandbox(request.pod_sandbox_id)
        return cri.PodSandboxStatusResponse(
            status=sandbox.status(),
            containers_statuses=[container.status() for container in self._index.sandbox_containers(sandbox.record.id)],
            timestamp=self._now_ns(),
        )

    def list_pod_sandbox(self, request: cri.ListPodSandboxRequest) -> cri.ListPodSandboxResponse:
        sandboxes = self._index.select_sandboxes(request.filter)
        if request.filter.HasField("state"):
            sandboxes = [sandbox for sandbox in sandboxes if sandbox.state == request.filter.state.state]
        return cri.ListPodSandboxResponse(items=[sandbox.to_cri_pod_sandbox() for sandbox in sandboxes])

    # Containers.

    async def create_container(self, request: cri.CreateContainerRequest) -> cri.CreateContainerResponse:
        """Records a container and prepares its files. Its program does not run before `start_container`."""
        config = request.config
        device_edits = cdi.OciContainerEdits()
        if cdi.device_names(config):
            specs = await asyncio.to_thread(lambda: cdi.read_specs(cdi.spec_directories(self._node_files)))
            device_edits = cdi.oci_edits(config, specs)
            config = cdi.config_with_cdi_devices(config, specs)
        sandbox = self._index.get_sandbox(request.pod_sandbox_id)
        siblings = self._index.sandbox_containers(sandbox.record.id)
        request_checks.check_new_container(config, sandbox, siblings, self._engine)
        record = ContainerRecord(
            id=self._new_id(),
            sandbox_id=sandbox.record.id,
            config=config.SerializeToString(),
            log_path=_log_path(sandbox.config, config),
            created_at_ns=self._now_ns(),
        )
        self._state.save_container(record)
        container = self._new_container(record, sandbox)
        # As in containerd, the request decides: the pod may have got a privileged ephemeral container since.
        is_privileged = request.sandbox_config.linux.security_context.privileged
        await self._prepare_container(container, sandbox, device_edits, is_sandbox_privileged=is_privileged)
        self._index.add_container(container)
        self._publish_event(container, cri.ContainerEventType.CONTAINER_CREATED_EVENT)
        return cri.CreateContainerResponse(container_id=record.id)

    async def start_container(self, request: cri.StartContainerRequest) -> cri.StartContainerResponse:
        # The start continues if its caller disconnects: the program may be running already.
        starting = asyncio.ensure_future(self._start_container(request))
        return await await_shielded(starting)

    async def _start_container(self, request: cri.StartContainerRequest) -> cri.StartContainerResponse:
        container = self._index.get_container(request.container_id)
        sandbox = self._index.get_sandbox(container.record.sandbox_id)
        request_checks.check_sandbox_ready(sandbox)
        await container.start()
        assert self._spawn is not None, "restore_state comes first"
        self._spawn(container.run())
        if container.exits_at_start:
            await container.exited.wait()
        return cri.StartContainerResponse()

    async def stop_container(self, request: cri.StopContainerRequest) -> cri.StopContainerResponse:
        if container := self._index.find_container(request.container_id):
            await container.stop(request.timeout)
        return cri.StopContainerResponse()

    async def remove_container(self, request: cri.RemoveContainerRequest) -> cri.RemoveContainerResponse:
        if container := self._index.find_container(request.container_id):
            await container.stop(0)
            if self._index.remove_container(container):
                await container.delete_files()
                self._publish_event(container, cri.ContainerEventType.CONTAINER_DELETED_EVENT)
        return cri.RemoveContainerResponse()

    def list_containers(self, request: cri.ListContainersRequest) -> cri.ListContainersResponse:
        containers = [container.to_cri_container() for container in self._index.select_containers(request.filter)]
        return cri.ListContainersResponse(containers=containers)

    def container_status(self, request: cri.ContainerStatusRequest) -> cri.ContainerStatusResponse:
        container = self._index.get_container(request.container_id)
        response = cri.ContainerStatusResponse(status=container.status())
        if not request.verbose:
            return response
        if container.unenforced:
            response.info["unenforcedSecurityFields"] = json.dumps(container.unenforced)
        if written := written_volumes(container.home, container.config.mounts):
            response.info["writtenImageVolumes"] = json.dumps(written)
        if container.record.state == "running" and (listeners := read_listeners(container.home)) is not None:
            response.info["tcpListeners"] = json.dumps(listeners)
        return response

    def reopen_container_log(self, request: cri.ReopenContainerLogRequest) -> cri.ReopenContainerLogResponse:
        self._index.get_container(request.container_id).reopen_log()
        return cri.ReopenContainerLogResponse()

    async def update_container_resources(
        self, request: cri.UpdateContainerResourcesRequest
    ) -> cri.UpdateContainerResourcesResponse:
        container = self._index.get_running_container(request.container_id)
        await asyncio.to_thread(container.update_resources, request.linux)
        return cri.UpdateContainerResourcesResponse()

    # Statistics.

    async def container_stats(self, request: cri.ContainerStatsRequest) -> cri.ContainerStatsResponse:
        container = self._index.get_container(request.container_id)
        stats = await self._stats.stats_of_container(container)
        return cri.ContainerStatsResponse(stats=stats)

    async def list_container_stats(self, request: cri.ListContainerStatsRequest) -> cri.ListContainerStatsResponse:
        stats_filter = request.filter
        container_filter = cri.ContainerFilter(
            id=stats_filter.id, pod_sandbox_id=stats_filter.pod_sandbox_id, label_selector=stats_filter.label_selector
        )
        containers = self._index.select_containers(container_filter)
        stats = await self._stats.stats_of_containers(containers)
        return cri.ListContainerStatsResponse(stats=stats)

    async def pod_sandbox_stats(self, request: cri.PodSandboxStatsRequest) -> cri.PodSandboxStatsResponse:
        sandbox = self._index.get_sandbox(request.pod_sandbox_id)
        containers = self._index.sandbox_containers(sandbox.record.id)
        (stats,) = await self._stats.stats_of_sandboxes({sandbox: containers})
        return cri.PodSandboxStatsResponse(stats=stats)

    async def list_pod_sandbox_stats(self, request: cri.ListPodSandboxStatsRequest) -> cri.ListPodSandboxStatsResponse:
        ready = [sandbox for sandbox in self._index.select_sandboxes(request.filter) if sandbox.record.ready]
        containers = {sandbox: self._index.sandbox_containers(sandbox.record.id) for sandbox in ready}
        stats = await self._stats.stats_of_sandboxes(containers)
        return cri.ListPodSandboxStatsResponse(stats=stats)

    # Commands and streams. A streaming call only returns a URL, at which the stream server awaits the client.

    async def exec_sync(self, request: cri.ExecSyncRequest) -> cri.ExecSyncResponse:
        container = self._index.get_container(request.container_id)
        result = await container.exec_sync(list(request.cmd), request.timeout)
        return cri.ExecSyncResponse(stdout=result.stdout, stderr=result.stderr, exit_code=result.exit_code)

    def exec(self, request: cri.ExecRequest) -> cri.ExecResponse:
        request_checks.check_stdio_options(request)
        if not request.cmd:
            raise invalid_argument("no command to execute")
        container = self._index.get_running_container(request.container_id)
        url = self._streams.register_session("exec", ExecSession(container, request))
        return cri.ExecResponse(url=url)

    def attach(self, request: cri.AttachRequest) -> cri.AttachResponse:
        request_checks.check_stdio_options(request)
        container = self._index.get_running_container(request.container_id)
        url = self._streams.register_session("attach", AttachSession(container, request))
        return cri.AttachResponse(url=url)

    def port_forward(self, request: cri.PortForwardRequest) -> cri.PortForwardResponse:
        sandbox = self._index.get_sandbox(request.pod_sandbox_id)
        request_checks.check_sandbox_ready(sandbox)

        def open_sockets() -> Iterator[tuple[socket.socket, str]]:
            if sandbox.is_ending:  # its address may belong to another pod by now, or to this machine
                raise ConnectionRefusedError(errno.ECONNREFUSED, "the pod has ended")
            yield from self._engine.open_pod_sockets(sandbox.record)

        session = PortForwardSession(sandbox.record.id, open_sockets)
        return cri.PortForwardResponse(url=self._streams.register_session("portforward", session))

    def get_container_events(self, request: cri.GetEventsRequest) -> AsyncIterator[cri.ContainerEventResponse]:
        return self._events.subscribe()

    # The steps of these calls.

    async def _start_sandbox(self, sandbox: Sandbox, config: cri.PodSandboxConfig) -> Sequence[str]:
        """Has the engine create a sandbox, and returns its addresses. If that fails, the sandbox is removed."""
        sandbox_id = sandbox.record.id
        sandbox.starting = asyncio.ensure_future(self._engine.start_sandbox(sandbox.record, config))
        try:
            addresses = await await_shielded(sandbox.starting)
        except Exception:
            if await self._try_stop_sandbox(sandbox):
                await self.remove_pod_sandbox(cri.RemovePodSandboxRequest(pod_sandbox_id=sandbox_id))
            raise
        sandbox.starting = None
        if sandbox.is_ending:
            raise failed_precondition(f'sandbox "{sandbox_id}" was stopped while it started')
        return addresses

    async def _prepare_container(
        self, container: Container, sandbox: Sandbox, edits: cdi.OciContainerEdits, *, is_sandbox_privileged: bool
    ) -> None:
        """Creates a container's files. It waits only after a failure, so no other call can come in between."""
        try:
            container.prepare(edits, is_sandbox_privileged=is_sandbox_privileged)
        except Exception as error:
            await container.delete_files()
            # The pod's shared resources may have been removed; then the kubelet has to create a new sandbox.
            await self._adopt_sandbox(sandbox)
            if not isinstance(error, OSError):
                raise
            raise operation_failed(f"cannot prepare the container's directory: {error}") from error

    def _adopt_container(self, record: ContainerRecord, spawn: Spawn) -> None:
        """Takes over a container of an earlier server, and monitors it if it still runs."""
        sandbox = self._index.sandboxes.get(record.sandbox_id)
        if sandbox is None:
            self._state.drop_container(record.id)
            return
        container = self._new_container(record, sandbox)
        self._index.add_container(container)
        if container.adopt():
            spawn(container.run())
            log.info("container adopted", container=record.id, name=container.config.metadata.name)

    async def _adopt_sandbox(self, sandbox: Sandbox) -> None:
        """Checks a ready sandbox. If that fails, it is not ready, so that the kubelet replaces it."""
        if sandbox.record.ready:
            is_ready = False
            with _logging_failure("failed to adopt sandbox", sandbox=sandbox.record.id):
                is_ready = await self._engine.adopt_sandbox(sandbox.record)
            if not is_ready:
                self._give_up_sandbox(sandbox)

    def _give_up_sandbox(self, sandbox: Sandbox) -> None:
        sandbox.record.ready = False
        with _logging_failure("failed to save sandbox", sandbox=sandbox.record.id):
            self._state.save_sandbox(sandbox.record)

    async def _stop_sandbox(self, sandbox: Sandbox) -> None:
        """Has the engine stop a sandbox. A start in progress finishes first, or its resources would be left behind."""
        sandbox.is_ending = True
        async with sandbox.stopping:
            if sandbox.starting:
                await asyncio.wait([sandbox.starting])
            await self._engine.stop_sandbox(sandbox.record, sandbox.config)
            if sandbox.record.ready:
                sandbox.record.ready = False
                self._state.save_sandbox(sandbox.record)

    async def _try_shut_down_container(self, container: Container, grace_s_max: float) -> None:
        """Stops one container. A failure is only logged, so that the other containers are stopped, too."""
        with _logging_failure("failed to stop container", container=container.record.id):
            sandbox = self._index.sandboxes[container.record.sandbox_id].record
            pod_containers = self._index.sandbox_containers(sandbox.id)
            files = ShutdownFiles(self._state.root)
            await shut_down_container(container, pod_containers, sandbox.ip, grace_s_max, files, self._clock)

    async def _try_stop_sandbox(self, sandbox: Sandbox) -> bool:
        """Stops a sandbox and returns whether all its resources are removed. If not, the next stop tries again."""
        with _logging_failure("failed to stop sandbox", sandbox=sandbox.record.id):
            await self._stop_sandbox(sandbox)
            return True
        return False

    def _publish_event(self, container: Container, kind: cri.ContainerEventType) -> None:
        sandbox = self._index.sandboxes.get(container.record.sandbox_id)
        self._events.publish(
            cri.ContainerEventResponse(
                container_id=container.record.id,
                container_event_type=kind,
                created_at=self._now_ns(),
                pod_sandbox_status=sandbox.status() if sandbox else None,
            )
        )

    def _new_container(self, record: ContainerRecord, sandbox: Sandbox) -> Container:
        return Container(
            record,
            sandbox.config,
            runtime_handler=sandbox.record.runtime_handler,
            engine=self._engine,
            state=self._state,
            clock=self._clock,
            on_change=self._publish_event,
        )

    def _new_id(self) -> str:
        return f"{self._rng.getrandbits(256):064x}"

    def _now_ns(self) -> int:
        """Returns the time. It ignores small steps back, because clients compare the times of events and statuses."""
        now_ns = round(self._clock.now_s() * _SECOND_NS)
        is_small_step_back = 0 < self._last_ns - now_ns < _SECOND_NS
        if not is_small_step_back:
            self._last_ns = now_ns
        return self._last_ns


def _log_path(sandbox: cri.PodSandboxConfig, container: cri.ContainerConfig) -> str:
    """Returns the path of a container's log, or "" if the client wants none."""
    if not sandbox.log_directory or not container.log_path:
        return ""
    return str(Path(sandbox.log_directory, container.log_path))


@contextlib.contextmanager
def _logging_failure(message: str, **facts: str) -> Iterator[None]:
    """Logs an exception in the work for one sandbox or container, and lets the work for the others continue."""
    try:
        yield
    except (OSError, CriCallError) as error:
        log.warning(message, error=str(error), **facts)
    except Exception:
        log.error(message, exc_info=True, **facts)
