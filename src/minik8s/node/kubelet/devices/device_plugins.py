"""Device plugins (v1beta1): their devices are extended resources of the node, such as `example.com/gpu: 2`.

    plugin ──Register──▶ kubelet.sock      plugin's socket ──ListAndWatch──▶ devices ─▶ status of the Node
                                                           ◀──Allocate── container with a limit for the resource

Plugins find the kubelet's socket in the directory `device-plugins`, and listen beside it; or they put their socket into
`plugins_registry`. A plugin that ends leaves a node without its resource until it registers again. The resources, and
the devices of each container, are kept in a checkpoint for the next kubelet.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Collection, Coroutine, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import msgspec
from google.protobuf.message import Message

from minik8s.api.compute_resources import extended_resources, resource_lists
from minik8s.api.core_v1 import Container, Pod
from minik8s.api.documents import Document
from minik8s.api.syntax import quantity
from minik8s.kit.process.errors import StartError
from minik8s.kit.process.log import get_logger
from minik8s.kit.rpc.channel import Channel
from minik8s.kit.rpc.protobuf_calls import (
    ProtobufServiceClient,
    decode_message,
    method_path,
    method_resolver,
    unary_method,
)
from minik8s.kit.rpc.server import RpcServer
from minik8s.kit.rpc.status import RpcError, StatusCode
from minik8s.node.kubelet.devices import device_checkpoint
from minik8s.node.kubelet.devices.device_checkpoint import DeviceAssignment, DeviceCheckpoint
from minik8s.node.kubelet.volumes.plugin_paths import path_on_node
from minik8s.wire.devices import deviceplugin_pb2 as plugins

log = get_logger(__name__)


TYPE = "DevicePlugin"
"""The type of these plugins in `plugins_registry`."""

_VERSION = "v1beta1"
_CONNECT_S = 10.0
_CONNECT_EVERY_S = 0.1
_FORGET_AFTER_S = 300.0  # as upstream
_CALL_S = 30.0
_SERVICES = plugins.DESCRIPTOR.services_by_name
_CALLS = ProtobufServiceClient([_SERVICES["DevicePlugin"]])
_GET_OPTIONS_PATH = method_path(_SERVICES["DevicePlugin"].methods_by_name["GetDevicePluginOptions"])


class DevicesUnavailable(Exception):
    """A container cannot get the devices that it requests."""


class ContainerDevices(msgspec.Struct):
    """What a container needs for its devices."""

    environment: dict[str, str] = {}
    mounts: list[plugins.Mount] = []
    devices: list[plugins.DeviceSpec] = []
    cdi_ids: list[str] = []
    annotations: dict[str, str] = {}


@dataclass(slots=True)
class _RegisteredPlugin:
    """A registered plugin, and the devices that it reports, by ID: whether they are healthy."""

    endpoint: str
    channel: Channel
    needs_start_call: bool
    has_preferences: bool  # It can say which of the free devices fit together.
    devices: dict[str, bool] = field(default_factory=dict)


class DevicePluginManager:
    """The device plugins of one node, and the devices that containers have. The Node's status has their number."""

    def __init__(self, folder: Path, on_change: Callable[[str], object] = lambda pod_uid: None) -> None:
        """`on_change` gets the UID of a pod when the health of its devices has changed."""
        self._on_change = on_change
        self._folder = folder
        self._file = folder / "kubelet_internal_checkpoint"
        self._plugins: dict[str, _RegisteredPlugin] = {}
        self._resources: set[str] = set()  # resources that have a plugin, or had one recently
        self._tasks: dict[str, asyncio.Task[None]] = {}  # by resource: follows its plugin, and then forgets it
        self._assignments: list[DeviceAssignment] = []
        self._group: asyncio.TaskGroup | None = None

    def load_checkpoint(self) -> set[str]:
        """Reads the checkpoint. Returns the UIDs of the pods with devices. Raises ValueError, DataFormatTooNewError."""
        checkpoint = device_checkpoint.read(self._file)
        self._resources = checkpoint.resources
        self._assignments = checkpoint.assignments
        return {assignment.pod for assignment in self._assignments}

    async def run(self) -> None:
        """Accepts plugins until cancelled. Ends if that is impossible, as most nodes have no plugins."""
        method = _SERVICES["Registration"].methods_by_name["Register"]
        server = RpcServer(method_resolver({method_path(method): unary_method(method, self._handle_register)}))
        try:
            self._folder.mkdir(parents=True, exist_ok=True, mode=0o750)
            for path in self._folder.iterdir():
                if path.is_socket():
                    path.unlink(missing_ok=True)  # Plugins register again when their socket is deleted.
            await server.listen_unix(self._folder / "kubelet.sock")
        except (OSError, StartError) as error:
            log.warning("the node accepts no device plugins", error=str(error))
            return
        try:
            async with asyncio.TaskGroup() as self._group:
                self._tasks = {name: self._group.create_task(self._expire_resource(name)) for name in self._resources}
                await asyncio.Event().wait()
        finally:
            self._group = None
            await server.stop(0)

    def capacity(self) -> dict[str, str]:
        """Returns the number of devices by resource."""
        return self._count_devices(only_healthy=False)

    def allocatable(self) -> dict[str, str]:
        """Returns the number of healthy devices by resource."""
        return self._count_devices(only_healthy=True)

    async def allocate(self, pod: Pod, container: Container) -> ContainerDevices:
        """Assigns devices to a container, which keeps them when it restarts. Raises DevicesUnavailable."""
        needs = ContainerDevices()
        limits = (container.resources and container.resources.limits) or {}
        claimed = extended_resources.resources_from_pod_claim(pod, container.name)
        for resource, amount in limits.items():
            if resource in claimed:
                continue  # A driver provides it, for example after it has replaced the plugin.
            is_assigned = any(assignment.resource == resource for assignment in self._assignments)
            if resource not in self._resources and not is_assigned:
                continue
            if count := quantity.integer_value(str(amount)):
                assignment = await self._allocate_resource(pod, container, resource, count)
                if assignment.needs_start_call:
                    request = plugins.PreStartContainerRequest(devices_ids=assignment.devices)
                    await _call_plugin(self._plugin_for_resource(resource), request)
                response = plugins.ContainerAllocateResponse.FromString(assignment.response or b"")
                _merge_allocate_response(response, needs)
        return needs

    def device_statuses(self, pod_uid: str, container: str) -> list[Document]:
        """Returns the health of a container's devices, for its `allocatedResourcesStatus`."""
        return [self._health_status(assignment) for assignment in self._container_assignments(pod_uid, container)]

    def _container_assignments(self, pod_uid: str, container: str) -> list[DeviceAssignment]:
        return [
            assignment
            for assignment in self._assignments
            if assignment.pod == pod_uid and assignment.container == container
        ]

    def _health_status(self, assignment: DeviceAssignment) -> Document:
        resources = []
        for device in assignment.devices:
            health = "Healthy" if self._is_healthy(assignment.resource, device) else "Unhealthy"
            resources.append({"resourceID": device, "health": health})
        return {"name": assignment.resource, "resources": resources}

    def _is_healthy(self, resource: str, device: str) -> bool:
        """Returns whether a device is healthy. One that no plugin reports is taken for healthy, as upstream."""
        return resource not in self._plugins or self._plugins[resource].devices.get(device, True)

    def release(self, pod_uid: str) -> None:
        """Frees the devices of a pod that has ended."""
        remaining = [assignment for assignment in self._assignments if assignment.pod != pod_uid]
        if len(remaining) < len(self._assignments):
            self._assignments = remaining
            self._save_checkpoint()

    async def register_plugin(self, name: str, endpoint: str, versions: Sequence[str]) -> str:
        """Registers the plugin of a resource. Returns why that is impossible, or ""."""
        if _VERSION not in versions:
            return f'requested API version "{" ".join(versions)}" is not supported by kubelet'
        if not resource_lists.is_extended_resource(name):
            return f'the ResourceName "{name}" is invalid'
        channel = Channel(f"unix:{path_on_node(endpoint, self._folder.parent)}")
        plugin = None
        try:
            options = await _get_plugin_options(channel)
            if self._group is None:
                return "the node accepts no device plugins"
            self._resources.add(name)
            self._save_checkpoint()
            plugin = _RegisteredPlugin(
                endpoint,
                channel,
                needs_start_call=options.pre_start_required,
                has_preferences=options.get_preferred_allocation_available,
            )
        except (RpcError, OSError) as error:
            return f"failed to get device plugin options: {error}"
        finally:
            if plugin is None:
                await channel.close()
        self._plugins[name] = plugin
        self._replace_task(name, self._watch_plugin_devices(name, plugin))
        log.info("device plugin registered", resource=name)
        return ""

    async def deregister_plugin(self, name: str, endpoint: str) -> None:
        """Removes a plugin whose socket in `plugins_registry` is gone."""
        if name in self._plugins and self._plugins[name].endpoint == endpoint:
            del self._plugins[name]
            self._replace_task(name, self._expire_resource(name))

    async def _handle_register(self, request: plugins.RegisterRequest) -> plugins.Empty:
        endpoint = str(self._folder / request.endpoint)
        if why := await self.register_plugin(request.resource_name, endpoint, [request.version]):
            raise RpcError(StatusCode.UNKNOWN, why)
        return plugins.Empty()

    def _replace_task(self, name: str, work: Coroutine[None, None, None]) -> None:
        assert self._group is not None
        if previous := self._tasks.get(name):
            previous.cancel()
        self._tasks[name] = self._group.create_task(work)

    async def _watch_plugin_devices(self, name: str, plugin: _RegisteredPlugin) -> None:
        """Keeps the devices of a plugin up to date until it ends."""
        try:
            responses: AsyncIterator[plugins.ListAndWatchResponse | None] = _CALLS.call_streaming(
                plugin.channel, plugins.Empty()
            )
            async for response in responses:
                if response is not None:
                    before = plugin.devices
                    plugin.devices = {device.ID: device.health == "Healthy" for device in response.devices}
                    self._report_health_changes(name, before, plugin.devices)
        except RpcError as error:
            log.warning("device plugin ended", resource=name, error=error.text)
        finally:
            if self._plugins.get(name) is plugin:
                del self._plugins[name]
            await plugin.channel.close()
        await self._expire_resource(name)

    async def _expire_resource(self, name: str) -> None:
        """Forgets a resource whose plugin does not return. The Node keeps the number 0, until someone else sets one."""
        await asyncio.sleep(_FORGET_AFTER_S)
        self._resources.discard(name)
        with suppress(OSError):  # Then the next kubelet forgets it.
            self._save_checkpoint()

    def _report_health_changes(self, name: str, before: Mapping[str, bool], after: Mapping[str, bool]) -> None:
        changed = {device for device in {*before, *after} if before.get(device, True) != after.get(device, True)}
        affected_pods = {
            assignment.pod
            for assignment in self._assignments
            if assignment.resource == name and changed.intersection(assignment.devices)
        }
        for pod_uid in affected_pods:
            self._on_change(pod_uid)

    def _count_devices(self, *, only_healthy: bool) -> dict[str, str]:
        counts = {}
        for name in sorted(self._resources):
            devices = self._plugins[name].devices if name in self._plugins else {}
            healthy = [device for device, is_healthy in devices.items() if is_healthy]
            counts[name] = str(len(healthy if only_healthy else devices))
        return counts

    def _plugin_for_resource(self, resource: str) -> _RegisteredPlugin:
        """Returns the plugin of a resource. Raises DevicesUnavailable."""
        if resource not in self._plugins:
            raise DevicesUnavailable(f"no healthy devices present; cannot allocate unhealthy devices {resource}")
        return self._plugins[resource]

    async def _allocate_resource(self, pod: Pod, container: Container, resource: str, count: int) -> DeviceAssignment:
        """Returns the devices of a container, with the plugin's response. The plugin is asked only once."""
        assignments = self._container_assignments(pod.metadata.uid, container.name)
        earlier = next((assignment for assignment in assignments if assignment.resource == resource), None)
        if earlier and earlier.response is not None:
            return earlier

        plugin = self._plugin_for_resource(resource)
        assignment = earlier
        if assignment is None:
            devices = await self._select_devices(pod.metadata.uid, resource, count, plugin)
            assignment = DeviceAssignment(
                pod=pod.metadata.uid,
                container=container.name,
                resource=resource,
                devices=devices,
                is_passing=_ends_before_others_start(pod, container),
            )
            self._assignments.append(assignment)

        try:
            request = plugins.AllocateRequest()
            request.container_requests.add(devices_ids=assignment.devices)
            allocation: plugins.AllocateResponse = await _call_plugin(plugin, request)
            if not (responses := allocation.container_responses):
                raise DevicesUnavailable("no containers return in allocation response")
        except DevicesUnavailable:
            if earlier is None:
                self._assignments = [other for other in self._assignments if other is not assignment]
            raise
        assignment.response = responses[0].SerializeToString()
        assignment.needs_start_call = plugin.needs_start_call
        self._save_checkpoint()
        return assignment

    async def _select_devices(self, pod_uid: str, resource: str, count: int, plugin: _RegisteredPlugin) -> list[str]:
        """Returns free devices: first those of the pod's init containers, then those that the plugin prefers."""
        pod_devices: set[str] = set()
        for assignment in self._assignments:
            if assignment.pod == pod_uid and assignment.resource == resource:
                pod_devices.update(assignment.devices)
        free = self._free_device_ids(pod_uid, resource, plugin)
        reused = [device for device in free if device in pod_devices]

        preferred: Collection[str] = ()
        if plugin.has_preferences and len(reused) < count < len(free):
            request = plugins.PreferredAllocationRequest()
            request.container_requests.add(
                available_deviceIDs=free, must_include_deviceIDs=reused, allocation_size=count
            )
            preference: plugins.PreferredAllocationResponse = await _call_plugin(plugin, request)
            preferred = {device for response in preference.container_responses for device in response.deviceIDs}
            free = self._free_device_ids(pod_uid, resource, plugin)  # Other pods may have got devices meanwhile.
        if len(free) < count:
            why = f"requested number of devices unavailable for {resource}. Requested: {count}, Available: {len(free)}"
            raise DevicesUnavailable(why)
        return sorted(free, key=lambda device: (device not in reused, device not in preferred))[:count]

    def _free_device_ids(self, pod_uid: str, resource: str, plugin: _RegisteredPlugin) -> list[str]:
        """Returns the healthy devices that a container of the pod can get, also those of its init containers."""
        used: set[str] = set()
        for assignment in self._assignments:
            is_reusable = assignment.pod == pod_uid and assignment.is_passing
            if assignment.resource == resource and not is_reusable:
                used.update(assignment.devices)
        return [device for device, is_healthy in plugin.devices.items() if is_healthy and device not in used]

    def _save_checkpoint(self) -> None:
        device_checkpoint.write(self._file, DeviceCheckpoint(self._resources, self._assignments))


def _ends_before_others_start(pod: Pod, container: Container) -> bool:
    """Whether a container is an init container and no sidecar, so that later containers can reuse its devices."""
    is_init = any(init.name == container.name for init in pod.spec.initContainers or ())
    return is_init and container.restartPolicy != "Always"


async def _get_plugin_options(channel: Channel) -> plugins.DevicePluginOptions:
    """Returns the options of a plugin, which may begin to listen shortly after its registration. Raises RpcError."""
    for _ in range(int(_CONNECT_S / _CONNECT_EVERY_S)):
        if not channel.is_ready and (attempt := channel.connect()):
            await asyncio.wait([attempt])
        if channel.is_ready:
            break
        await asyncio.sleep(_CONNECT_EVERY_S)
    response = await channel.call(_GET_OPTIONS_PATH, b"", timeout_s=_CALL_S)
    return decode_message(plugins.DevicePluginOptions, response)


async def _call_plugin(plugin: _RegisteredPlugin, request: Message) -> Any:
    """Returns the response of a plugin. Raises DevicesUnavailable."""
    try:
        return await _CALLS.call_unary(plugin.channel, request, timeout_s=_CALL_S)
    except RpcError as error:
        raise DevicesUnavailable(f"rpc error: code = {error.code.name} desc = {error.text}") from error


def _merge_allocate_response(response: plugins.ContainerAllocateResponse, needs: ContainerDevices) -> None:
    needs.environment |= dict(response.envs.items())
    needs.annotations |= dict(response.annotations.items())
    needs.mounts += response.mounts
    needs.devices += response.devices
    needs.cdi_ids += [device.name for device in response.cdi_devices]
