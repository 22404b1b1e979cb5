"""The kubelet's CRI client, and the only module of the kubelet that uses gRPC.

Calls return the values of runtime_view.py, or ids, and raise CriError. It works with any CRI v1 runtime: labels store
what the kubelet needs after a restart, as upstream's kubelet writes them.
"""

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from contextlib import aclosing
from typing import Any, Literal

import msgspec
from google.protobuf.message import Message
from msgspec.structs import asdict

from minik8s.api.documents import Document
from minik8s.kit.rpc.limits import RpcLimits
from minik8s.kit.rpc.protobuf_calls import GrpcConnection, ProtobufRpcConnection, ProtobufServiceClient
from minik8s.kit.rpc.status import RpcError
from minik8s.node.kubelet.runtime.runtime_view import (
    ContainerState,
    ContainerView,
    ImageView,
    PodView,
    RuntimeHandlerView,
    RuntimeStatusView,
    SandboxView,
)
from minik8s.node.kubelet.runtime.usage import ContainerUsage, NodeUsage
from minik8s.wire.cri import api_pb2 as cri

POD_NAME = "io.kubernetes.pod.name"
POD_NAMESPACE = "io.kubernetes.pod.namespace"
POD_UID = "io.kubernetes.pod.uid"
CONTAINER_NAME = "io.kubernetes.container.name"
DEFINITION = "minik8s.io/definition"  # an annotation of containers

CONDITIONS = ("RuntimeReady", "NetworkReady")  # no pod can run unless these are true

CALL_TIMEOUT_S = 10.0  # for calls that should return at once
WORK_TIMEOUT_S = 240.0  # to start or remove something (upstream: runtimeRequestTimeout, 2 min, twice for sandboxes)

Observe = Callable[[str, float, bool], None]
"""Called after each call with the type of its request, its duration, and whether it failed."""

_CALLS = ProtobufServiceClient(cri.DESCRIPTOR.services_by_name.values())
_LIMITS = RpcLimits(message_bytes_max=64 * 1024 * 1024)

_STATES: dict[int, ContainerState] = {
    cri.ContainerState.CONTAINER_CREATED: "created",
    cri.ContainerState.CONTAINER_RUNNING: "running",
    cri.ContainerState.CONTAINER_EXITED: "exited",
    cri.ContainerState.CONTAINER_UNKNOWN: "unknown",
}


class CriError(Exception):
    """An error of a CRI call; `code` is the name of a gRPC status code."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code
        self.message = message


class StreamOptions(msgspec.Struct, frozen=True):
    """The streams that a client of exec or attach requests. A terminal has no stderr."""

    stdin: bool = False
    stdout: bool = True
    stderr: bool = True
    tty: bool = False


class CriClient:
    """Calls the container runtime of a node through CRI: the one at `endpoint`, unless a connection is given."""

    def __init__(
        self, endpoint: str, observe: Observe = lambda *_: None, connection: ProtobufRpcConnection | None = None
    ) -> None:
        self._observe = observe
        self._includes_container_statuses: bool | None = None  # whether PodSandboxStatus includes the containers
        self._connection = connection or GrpcConnection(_CALLS, endpoint, _LIMITS)

    async def close(self) -> None:
        """Closes the connection. Current calls fail; later ones connect again."""
        await self._connection.close()

    async def version(self) -> str:
        """Returns name and version as in the node's status: `containerd://1.6.20`."""
        response: cri.VersionResponse = await self._call(cri.VersionRequest(version="0.1.0"))
        return f"{response.runtime_name}://{response.runtime_version}"

    async def runtime_status(self) -> RuntimeStatusView:
        """Returns the runtime's conditions and features."""
        response: cri.StatusResponse = await self._call(cri.StatusRequest())
        failed = [condition for condition in response.status.conditions if not condition.status]
        required = [condition for condition in failed if condition.type in CONDITIONS]
        optional = [condition for condition in failed if condition.type not in CONDITIONS]
        handlers = {
            handler.name: RuntimeHandlerView(
                has_recursive_readonly=handler.features.recursive_read_only_mounts,
                has_user_namespaces=handler.features.user_namespaces,
            )
            for handler in response.runtime_handlers
        }
        return RuntimeStatusView(
            unmet=tuple((condition.type, condition.message or condition.reason) for condition in required),
            handlers=handlers,
            has_group_policies=response.features.supplemental_groups_policy if response.HasField("features") else None,
            warnings=tuple((condition.reason or condition.type, condition.message) for condition in optional),
        )

    async def set_pod_cidr(self, pod_cidr: str) -> None:
        """Sets the address range of the runtime's pods."""
        network = cri.NetworkConfig(pod_cidr=pod_cidr)
        request = cri.UpdateRuntimeConfigRequest(runtime_config=cri.RuntimeConfig(network_config=network))
        await self._call(request)

    async def pod_views(self, uid: str = "") -> dict[str, PodView]:
        """Returns the runtime's view of all pods, or of the one with this `uid`, by uid."""
        selector = {POD_UID: uid} if uid else {}
        sandboxes: cri.ListPodSandboxResponse = await self._call(
            cri.ListPodSandboxRequest(filter=cri.PodSandboxFilter(label_selector=selector))
        )
        containers: cri.ListContainersResponse = await self._call(
            cri.ListContainersRequest(filter=cri.ContainerFilter(label_selector=selector))
        )

        sandboxes_of: dict[str, list[SandboxView]] = defaultdict(list)
        containers_of: dict[str, list[ContainerView]] = defaultdict(list)
        names: dict[str, tuple[str, str]] = {}  # the namespace and name of each pod, by its uid
        for item in sandboxes.items:
            pod_uid = item.labels.get(POD_UID, item.metadata.uid)
            names[pod_uid] = (item.metadata.namespace, item.metadata.name)
            if view := await self._fetch_sandbox_view(item):
                sandboxes_of[pod_uid].append(view)
        for listed in containers.containers:
            if pod_uid := listed.labels.get(POD_UID, ""):
                names.setdefault(pod_uid, (listed.labels.get(POD_NAMESPACE, ""), listed.labels.get(POD_NAME, "")))
                if container := await self._fetch_container_view(listed):
                    containers_of[pod_uid].append(container)
        return {
            pod_uid: _pod_view(pod_uid, namespace, name, sandboxes_of[pod_uid], containers_of[pod_uid])
            for pod_uid, (namespace, name) in names.items()
        }

    async def pod_view(self, uid: str) -> PodView:
        """Returns the runtime's view of one pod; an empty view if it has none."""
        if self._includes_container_statuses is False:
            return (await self.pod_views(uid)).get(uid) or PodView(uid=uid)
        by_uid = cri.PodSandboxFilter(label_selector={POD_UID: uid})
        listing: cri.ListPodSandboxResponse = await self._call(cri.ListPodSandboxRequest(filter=by_uid))
        items = listing.items
        sandboxes: list[SandboxView] = []
        containers: list[ContainerView] = []
        at_s = 0.0
        for item in items:
            response = await self._fetch_sandbox_status(item.id)
            if response is None:
                continue
            if not response.timestamp:  # Only runtimes that set it include the containers.
                self._includes_container_statuses = False
                return await self.pod_view(uid)
            at_s = response.timestamp / 1e9
            sandboxes.append(_sandbox_view(item, response.status))
            containers += [_container_view(status, item.id) for status in response.containers_statuses]
        if not sandboxes:
            return PodView(uid=uid)
        meta = items[0].metadata
        return _pod_view(uid, meta.namespace, meta.name, sandboxes, containers, at_s)

    async def run_sandbox(self, config: cri.PodSandboxConfig, handler: str = "") -> str:
        """Creates a sandbox with the runtime handler of that name ("" is the default), and returns its id."""
        request = cri.RunPodSandboxRequest(config=config, runtime_handler=handler)
        response: cri.RunPodSandboxResponse = await self._call(request, WORK_TIMEOUT_S)
        return str(response.pod_sandbox_id)

    async def stop_sandbox(self, sandbox_id: str) -> None:
        await self._call(cri.StopPodSandboxRequest(pod_sandbox_id=sandbox_id), WORK_TIMEOUT_S)

    async def remove_sandbox(self, sandbox_id: str) -> None:
        await self._call(cri.RemovePodSandboxRequest(pod_sandbox_id=sandbox_id), WORK_TIMEOUT_S)

    async def image_status(self, image: str) -> ImageView:
        """Returns the image with that name or id."""
        response: cri.ImageStatusResponse = await self._call(cri.ImageStatusRequest(image=cri.ImageSpec(image=image)))
        status = response.image
        annotations = status.spec.annotations
        return ImageView(
            status.id,
            status.size,
            is_stub="minik8s.io/stub" in annotations,
            has_only_root="minik8s.io/only-root" in annotations,
            uid=status.uid.value if status.HasField("uid") else None,
            username=status.username,
            sources=tuple(name.partition("@")[0] for name in status.repo_digests),
        )

    async def pull_progress(self, image: str) -> str:
        """Returns the progress of an image that is being pulled; "" unless the runtime is ours."""
        request = cri.ImageStatusRequest(image=cri.ImageSpec(image=image), verbose=True)
        response: cri.ImageStatusResponse = await self._call(request)
        return str(response.info.get("progress", ""))

    async def cgroup_driver(self) -> Literal["systemd", "cgroupfs"] | None:
        """Returns the runtime's cgroup driver; None if it does not report it."""
        try:
            response: cri.RuntimeConfigResponse = await self._call(cri.RuntimeConfigRequest())
        except CriError as error:
            if error.code == "UNIMPLEMENTED":
                return None
            raise
        if not response.HasField("linux"):
            return None
        return "systemd" if response.linux.cgroup_driver == cri.CgroupDriver.SYSTEMD else "cgroupfs"

    async def image_user(self, image: str) -> tuple[int | None, str]:
        """Returns the user of an image's program: a number, or a name from the image."""
        request = cri.ImageStatusRequest(image=cri.ImageSpec(image=image))
        response: cri.ImageStatusResponse = await self._call(request)
        status = response.image
        # As upstream: an image without a user runs as root.
        uid = None if status.username else status.uid.value
        return uid, str(status.username)

    async def pull_image(
        self,
        image: str,
        sandbox: cri.PodSandboxConfig,
        login: cri.AuthConfig | None = None,
    ) -> str:
        """Pulls an image, and returns the runtime's reference to it."""
        request = cri.PullImageRequest(image=cri.ImageSpec(image=image), sandbox_config=sandbox, auth=login)
        response: cri.PullImageResponse = await self._call(request, None)  # As upstream, a pull may take any time.
        return str(response.image_ref)

    async def image_sizes_and_used_ids(self) -> tuple[dict[str, int], set[str]]:
        """Returns the sizes of all images by id, and the ids of those that containers or the runtime itself need."""
        containers: cri.ListContainersResponse = await self._call(cri.ListContainersRequest())
        response: cri.ListImagesResponse = await self._call(cri.ListImagesRequest())
        listed = response.images
        container_images = {
            name for item in containers.containers for name in (item.image_id, item.image_ref, item.image.image)
        }
        used = set()
        for image in listed:
            if image.pinned or container_images & {image.id, *image.repo_tags, *image.repo_digests}:
                used.add(image.id)
        return {image.id: int(image.size) for image in listed}, used

    async def image_names(self) -> list[tuple[list[str], int]]:
        """Returns (digests and tags, size in bytes) of each image."""
        response: cri.ListImagesResponse = await self._call(cri.ListImagesRequest())
        listed = response.images
        return [([*image.repo_digests, *image.repo_tags], int(image.size)) for image in listed]

    async def image_directory(self) -> str:
        """Returns a directory on the file system of the images; "" if the runtime stores none."""
        response: cri.ImageFsInfoResponse = await self._call(cri.ImageFsInfoRequest())
        file_systems = response.image_filesystems
        return next(
            (str(file_system.fs_id.mountpoint) for file_system in file_systems if file_system.used_bytes.value), ""
        )

    async def remove_image(self, image: str) -> None:
        await self._call(cri.RemoveImageRequest(image=cri.ImageSpec(image=image)), WORK_TIMEOUT_S)

    async def create_container(
        self, sandbox_id: str, config: cri.ContainerConfig, sandbox_config: cri.PodSandboxConfig
    ) -> str:
        request = cri.CreateContainerRequest(pod_sandbox_id=sandbox_id, config=config, sandbox_config=sandbox_config)
        response: cri.CreateContainerResponse = await self._call(request, WORK_TIMEOUT_S)
        return str(response.container_id)

    async def unenforced_security_fields(self, container_id: str) -> list[str]:
        """Returns the fields of a new container's securityContext that have no effect. Only our runtime has them."""
        response: cri.ContainerStatusResponse = await self._call(
            cri.ContainerStatusRequest(container_id=container_id, verbose=True)
        )
        return msgspec.json.decode(response.info.get("unenforcedSecurityFields", "[]"), type=list[str])

    async def container_user(self, container_id: str) -> tuple[int, int] | None:
        """Returns the user and group of a container's program; None if the runtime does not know them."""
        response: cri.ContainerStatusResponse = await self._call(cri.ContainerStatusRequest(container_id=container_id))
        user = response.status.user
        return (int(user.linux.uid), int(user.linux.gid)) if user.HasField("linux") else None

    async def written_image_volumes(self, container_id: str) -> list[str]:
        """Returns the VOLUMEs of its image that a container has written to, outside of the pod's volumes.

        Only our runtime reports them.
        """
        response: cri.ContainerStatusResponse = await self._call(
            cri.ContainerStatusRequest(container_id=container_id, verbose=True)
        )
        return msgspec.json.decode(response.info.get("writtenImageVolumes", "[]"), type=list[str])

    async def container_listeners(self, container_id: str) -> list[Document] | None:
        """Returns the TCP listeners in the network of a running container; None unless the runtime is ours."""
        response: cri.ContainerStatusResponse = await self._call(
            cri.ContainerStatusRequest(container_id=container_id, verbose=True)
        )
        text = response.info.get("tcpListeners")
        return msgspec.json.decode(text, type=list[Document]) if text else None

    async def start_container(self, container_id: str) -> None:
        await self._call(cri.StartContainerRequest(container_id=container_id), WORK_TIMEOUT_S)

    async def stop_container(self, container_id: str, timeout_s: int) -> None:
        """Stops a container with SIGTERM, then SIGKILL after `timeout_s`. Returns when it has exited."""
        request = cri.StopContainerRequest(container_id=container_id, timeout=timeout_s)
        await self._call(request, timeout_s + WORK_TIMEOUT_S)

    async def remove_container(self, container_id: str) -> None:
        await self._call(cri.RemoveContainerRequest(container_id=container_id), WORK_TIMEOUT_S)

    async def update_container(self, container_id: str, resources: cri.LinuxContainerResources) -> None:
        """Changes the resources of a running container."""
        request = cri.UpdateContainerResourcesRequest(container_id=container_id, linux=resources)
        await self._call(request)

    async def update_sandbox(self, sandbox_id: str, resources: cri.LinuxContainerResources) -> None:
        """Changes the resources that the containers of a sandbox have together."""
        await self._call(cri.UpdatePodSandboxResourcesRequest(pod_sandbox_id=sandbox_id, resources=resources))

    async def memory_usage_bytes(self, container_id: str) -> int:
        """Returns the memory usage of a running container."""
        response: cri.ContainerStatsResponse = await self._call(cri.ContainerStatsRequest(container_id=container_id))
        return int(response.stats.memory.usage_bytes.value or response.stats.memory.working_set_bytes.value)

    async def reopen_log(self, container_id: str) -> None:
        """Has the runtime open a new file at the log's path."""
        await self._call(cri.ReopenContainerLogRequest(container_id=container_id))

    async def exec_sync(self, container_id: str, command: Sequence[str], timeout_s: float | None) -> tuple[int, bytes]:
        """Runs a command in the container, and returns its exit code and output.

        `timeout_s` None means no timeout. Raises CriError DEADLINE_EXCEEDED when the timeout expires.
        """
        request = cri.ExecSyncRequest(container_id=container_id, cmd=command)
        if timeout_s is not None:
            request.timeout = max(1, round(timeout_s))
        response: cri.ExecSyncResponse = await self._call(
            request, None if timeout_s is None else timeout_s + CALL_TIMEOUT_S
        )
        return int(response.exit_code), bytes(response.stdout + response.stderr)

    async def exec_url(self, container_id: str, command: Sequence[str], streams: StreamOptions) -> str:
        """Returns the URL at which the runtime runs the command and streams its output."""
        request = cri.ExecRequest(container_id=container_id, cmd=command, **asdict(streams))
        response: cri.ExecResponse = await self._call(request)
        return str(response.url)

    async def attach_url(self, container_id: str, streams: StreamOptions) -> str:
        """Returns the URL at which the runtime serves the streams of a container's program."""
        request = cri.AttachRequest(container_id=container_id, **asdict(streams))
        response: cri.AttachResponse = await self._call(request)
        return str(response.url)

    async def port_forward_url(self, sandbox_id: str, ports: Sequence[int] = ()) -> str:
        """Returns the URL at which the runtime forwards connections to a pod's ports."""
        request = cri.PortForwardRequest(pod_sandbox_id=sandbox_id, port=ports)
        response: cri.PortForwardResponse = await self._call(request)
        return str(response.url)

    async def container_usages(self) -> list[ContainerUsage]:
        """Returns the resource usage of the pods' running containers."""
        running = cri.ContainerFilter(state=cri.ContainerStateValue(state=cri.ContainerState.CONTAINER_RUNNING))
        listed: cri.ListContainersResponse = await self._call(cri.ListContainersRequest(filter=running))
        containers = {item.id: item for item in listed.containers}
        response: cri.ListContainerStatsResponse = await self._call(cri.ListContainerStatsRequest())
        return [
            _container_usage(stats, containers[stats.attributes.id])
            for stats in response.stats
            if stats.attributes.id in containers and stats.HasField("cpu") and POD_UID in stats.attributes.labels
        ]

    async def watch_container_events(self) -> AsyncIterator[tuple[str, float]]:
        """Yields ("", 0) once the event stream is open, then uid and time of each change of a pod's containers.

        Raises CriError: UNIMPLEMENTED if the runtime has no events, UNAVAILABLE when it closes the connection.
        """
        try:
            async with aclosing(self._connection.call_streaming(cri.GetEventsRequest())) as stream:
                events: AsyncIterator[cri.ContainerEventResponse | None] = stream
                async for event in events:
                    if event is None:
                        yield "", 0.0
                    elif uid := event.pod_sandbox_status.metadata.uid:
                        yield uid, event.created_at / 1e9
        except RpcError as error:
            raise CriError(error.code.name, error.text) from error

    async def _fetch_sandbox_view(self, item: cri.PodSandbox) -> SandboxView | None:
        response = await self._fetch_sandbox_status(item.id)
        return None if response is None else _sandbox_view(item, response.status)

    async def _fetch_sandbox_status(self, sandbox_id: str) -> cri.PodSandboxStatusResponse | None:
        """Returns None if the sandbox was removed after it was listed."""
        request = cri.PodSandboxStatusRequest(pod_sandbox_id=sandbox_id)
        try:
            response: cri.PodSandboxStatusResponse = await self._call(request)
        except CriError as error:
            if error.code == "NOT_FOUND":
                return None
            raise
        return response

    async def _fetch_container_view(self, item: cri.Container) -> ContainerView | None:
        try:
            response: cri.ContainerStatusResponse = await self._call(cri.ContainerStatusRequest(container_id=item.id))
        except CriError as error:
            if error.code == "NOT_FOUND":
                return None
            raise
        return _container_view(response.status, item.pod_sandbox_id)

    async def _call(self, request: Message, timeout_s: float | None = CALL_TIMEOUT_S) -> Any:
        now_s = asyncio.get_running_loop().time
        has_failed = True
        begun_s = now_s()
        try:
            response = await self._connection.call_unary(request, timeout_s=timeout_s)
            has_failed = False
        except RpcError as error:
            raise CriError(error.code.name, error.text) from error
        finally:
            self._observe(request.DESCRIPTOR.name, now_s() - begun_s, has_failed)
        return response


def _pod_view(
    uid: str,
    namespace: str,
    name: str,
    sandboxes: Iterable[SandboxView],
    containers: Iterable[ContainerView],
    at_s: float = 0.0,
) -> PodView:
    return PodView(
        uid=uid,
        namespace=namespace,
        name=name,
        sandboxes=tuple(sorted(sandboxes, key=_creation_order_key, reverse=True)),
        containers=tuple(sorted(containers, key=_creation_order_key)[::-1]),
        at_s=at_s,
    )


def _sandbox_view(item: cri.PodSandbox, status: cri.PodSandboxStatus) -> SandboxView:
    return SandboxView(
        id=item.id,
        attempt=item.metadata.attempt,
        is_ready=item.state == cri.PodSandboxState.SANDBOX_READY,
        created_at_s=item.created_at / 1e9,
        ip=status.network.ip,
        secondary_ips=tuple(address.ip for address in status.network.additional_ips),
    )


def _container_view(status: cri.ContainerStatus, sandbox_id: str) -> ContainerView:
    return ContainerView(
        id=status.id,
        name=status.labels.get(CONTAINER_NAME, status.metadata.name),
        attempt=status.metadata.attempt,
        sandbox_id=sandbox_id,
        state=_STATES.get(status.state, "unknown"),
        created_at_s=status.created_at / 1e9,
        started_at_s=status.started_at / 1e9,
        finished_at_s=status.finished_at / 1e9,
        exit_code=status.exit_code,
        reason=status.reason,
        message=status.message,
        image=status.image.user_specified_image or status.image.image,
        image_id=status.image_ref,
        log_path=status.log_path,
        definition=status.annotations.get(DEFINITION, ""),
        user=_user_and_group_ids(status.user.linux) if status.user.HasField("linux") else None,
    )


def _creation_order_key(view: SandboxView | ContainerView) -> tuple[int, float]:
    """Orders the attempts at one container by their numbers, as the clock may have been set back between them."""
    return view.attempt, view.created_at_s


def _user_and_group_ids(user: cri.LinuxContainerUser) -> tuple[int, int, tuple[int, ...]]:
    return int(user.uid), int(user.gid), tuple(map(int, user.supplemental_groups))


def _container_usage(stats: cri.ContainerStats, container: cri.Container) -> ContainerUsage:
    labels = stats.attributes.labels
    cpu = stats.cpu
    memory = stats.memory
    used = NodeUsage(
        at_s=cpu.timestamp / 1e9,
        cpu_ns=cpu.usage_core_nano_seconds.value,
        memory_bytes=memory.usage_bytes.value,
        working_set_bytes=memory.working_set_bytes.value,
        rss_bytes=memory.rss_bytes.value,
        page_faults=memory.page_faults.value,
        major_page_faults=memory.major_page_faults.value,
    )
    name = labels.get(CONTAINER_NAME, stats.attributes.metadata.name)
    layer = stats.writable_layer
    return ContainerUsage(
        namespace=labels[POD_NAMESPACE],
        pod=labels[POD_NAME],
        pod_uid=labels[POD_UID],
        name=name,
        started_at_s=container.created_at / 1e9,
        usage=used,
        written_bytes=layer.used_bytes.value,
        written_inodes=layer.inodes_used.value,
        id=container.id,
        image=container.image.user_specified_image or container.image.image,
    )
