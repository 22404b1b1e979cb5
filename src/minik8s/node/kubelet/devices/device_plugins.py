"""Device plugins (v1beta1): their devices are extended resources of the node, such as `example.com/gpu: 2`.

    plugin ──Register──▶ kubelet.sock      plugin's socket ──ListAndWatch──▶ devices ─▶ status of the Node
                                                           ◀──Allocate── container with a limit for the resource

Plugins find the kubelet's socket in the directory `device-plugins`, and listen beside it. A plugin that ends leaves a
node without its resource until it registers again. Which container has which device is kept in a file, so that devices
stay assigned when the kubelet restarts.
"""

import asyncio
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import msgspec

from minik8s.api import extended_resources, quantity
from minik8s.api.core_v1 import Container, Pod
from minik8s.kit.process.log import get_logger
from minik8s.kit.process.run import StartError
from minik8s.kit.rpc.channel import Channel
from minik8s.kit.rpc.protobuf import ProtobufMethods, path_of, resolving, unary
from minik8s.kit.rpc.server import RpcServer
from minik8s.kit.rpc.status import RpcError, StatusCode
from minik8s.wire.devices import deviceplugin_pb2 as plugins

log = get_logger(__name__)

Document = dict[str, Any]

_VERSION = "v1beta1"
_CALL_S = 30.0
_SERVICES = plugins.DESCRIPTOR.services_by_name
_CALLS = ProtobufMethods([_SERVICES["DevicePlugin"]])


class DevicesUnavailable(Exception):
    """A container cannot get the devices that it requests."""


class ContainerDevices(msgspec.Struct):
    """What a container needs for its devices."""

    environment: dict[str, str] = {}
    mounts: list[Any] = []
    devices: list[Any] = []
    cdi_ids: list[str] = []


class Assignment(msgspec.Struct):
    """The devices of one container."""

    pod: str  # UID
    container: str
    resource: str
    devices: list[str]
    is_passing: bool = False  # of an init container, whose devices the next containers of the pod get


@dataclass(slots=True)
class _Plugin:
    """A registered plugin, and the devices that it reports, by ID: whether they are healthy."""

    channel: Channel
    needs_start_call: bool
    has_preferences: bool  # which of the free devices fit together
    devices: dict[str, bool] = field(default_factory=dict)


class DevicePlugins:
    """The device plugins of one node, and the devices that containers have. `Heartbeat` reports their number."""

    def __init__(self, folder: Path, on_change: Callable[[str], object] = lambda pod_uid: None) -> None:
        """`on_change` gets the UID of a pod when the health of its devices has changed."""
        self._on_change = on_change
        self._folder = folder
        self._file = folder / "kubelet_internal_checkpoint"
        self._plugins: dict[str, _Plugin] = {}
        self._seen: set[str] = set()  # resources that the node has had: their removal is reported as 0
        self._assignments: list[Assignment] = []
        self._group: asyncio.TaskGroup | None = None

    def load(self) -> set[str]:
        """Reads the assigned devices. Returns the UIDs of their pods. Raises ValueError."""
        try:
            self._assignments = msgspec.json.decode(self._file.read_bytes(), type=list[Assignment])
        except FileNotFoundError:
            return set()
        return {assignment.pod for assignment in self._assignments}

    async def run(self) -> None:
        """Accepts plugins until cancelled. Ends if that is impossible, as most nodes have no plugins."""
        method = _SERVICES["Registration"].methods_by_name["Register"]
        server = RpcServer(resolving({path_of(method): unary(method, self._register)}))
        try:
            self._folder.mkdir(parents=True, exist_ok=True, mode=0o750)
            await server.listen_at(self._folder / "kubelet.sock")
        except (OSError, StartError) as error:  # The path may be too long for a socket.
            log.warning("the node accepts no device plugins", error=str(error))
            return
        try:
            async with asyncio.TaskGroup() as self._group:
                await asyncio.Event().wait()
        finally:
            await server.stop(0)

    def capacity(self) -> dict[str, str]:
        """Returns the number of devices by resource."""
        return self._count(lambda is_healthy: True)

    def allocatable(self) -> dict[str, str]:
        """Returns the number of healthy devices by resource."""
        return self._count(lambda is_healthy: is_healthy)

    async def allocate(self, pod: Pod, container: Container) -> ContainerDevices:
        """Assigns devices to a container, which keeps them when it restarts. Raises DevicesUnavailable."""
        needs = ContainerDevices()
        limits = (container.resources and container.resources.limits) or {}
        claimed = extended_resources.claimed_resources(pod, container.name)
        for resource, amount in limits.items():
            if resource in claimed:
                continue  # A driver provides it, for example after it has replaced the plugin.
            if resource not in self._seen and not any(each.resource == resource for each in self._assignments):
                continue
            plugin = self._plugins.get(resource)
            if plugin is None:
                raise DevicesUnavailable(f"no healthy devices present; cannot allocate unhealthy devices {resource}")
            count = quantity.whole(str(amount))
            preferred = await self._preferred(pod, container, resource, count, plugin)
            ids = self._assign(pod, container, resource, count, plugin, preferred)
            if ids:
                await self._ask(plugin, ids, needs)
        return needs

    def statuses(self, pod_uid: str, container: str) -> list[Document]:
        """Returns the health of a container's devices, for its `allocatedResourcesStatus`."""
        return [
            {
                "name": each.resource,
                "resources": [
                    {
                        "resourceID": device,
                        "health": "Healthy" if self._is_healthy(each.resource, device) else "Unhealthy",
                    }
                    for device in each.devices
                ],
            }
            for each in self._assignments
            if (each.pod, each.container) == (pod_uid, container)
        ]

    def _is_healthy(self, resource: str, device: str) -> bool:
        """Returns whether a device is healthy. One that no plugin reports is taken for healthy, as upstream."""
        return resource not in self._plugins or self._plugins[resource].devices.get(device, True)

    def release(self, pod_uid: str) -> None:
        """Frees the devices of a pod that has ended."""
        left = [assignment for assignment in self._assignments if assignment.pod != pod_uid]
        if len(left) < len(self._assignments):
            self._assignments = left
            self._save()

    async def _register(self, request: plugins.RegisterRequest) -> plugins.Empty:
        name = request.resource_name
        if request.version != _VERSION:
            raise RpcError(StatusCode.UNKNOWN, f"requested API version {request.version!r} is not supported")
        if "/" not in name or "kubernetes.io/" in name:
            raise RpcError(StatusCode.UNKNOWN, f"the ResourceName {name!r} is invalid")
        assert self._group is not None
        plugin = _Plugin(
            Channel(f"unix:{self._folder / request.endpoint}"),
            needs_start_call=request.options.pre_start_required,
            has_preferences=request.options.get_preferred_allocation_available,
        )
        self._plugins[name] = plugin
        self._seen.add(name)
        self._group.create_task(self._follow(name, plugin))
        log.info("device plugin registered", resource=name)
        return plugins.Empty()

    async def _follow(self, name: str, plugin: _Plugin) -> None:
        """Keeps the devices of a plugin up to date until it ends."""
        try:
            async for response in _CALLS.listen(plugin.channel, plugins.Empty()):
                if response is not None:
                    before = plugin.devices
                    plugin.devices = {device.ID: device.health == "Healthy" for device in response.devices}
                    self._report_changes(name, before, plugin.devices)
        except RpcError as error:
            log.warning("device plugin ended", resource=name, error=error.text)
        finally:
            if self._plugins.get(name) is plugin:
                del self._plugins[name]
            await plugin.channel.close()

    def _report_changes(self, name: str, before: Mapping[str, bool], after: Mapping[str, bool]) -> None:
        changed = {device for device in {*before, *after} if before.get(device, True) != after.get(device, True)}
        for pod in {
            each.pod for each in self._assignments if each.resource == name and changed.intersection(each.devices)
        }:
            self._on_change(pod)

    def _count(self, counts: Callable[[bool], bool]) -> dict[str, str]:
        return {
            name: str(sum(map(counts, self._plugins[name].devices.values())) if name in self._plugins else 0)
            for name in sorted(self._seen)
        }

    async def _preferred(
        self, pod: Pod, container: Container, resource: str, count: int, plugin: _Plugin
    ) -> Collection[str]:
        """Returns the devices that the plugin selects for a container, if it has preferences and there is a choice."""
        uid = (pod.metadata and pod.metadata.uid) or ""
        free = self._free(uid, resource, plugin)
        if not plugin.has_preferences or not 0 < count < len(free) or self._assigned(uid, container, resource):
            return ()
        own = [
            device
            for each in self._assignments
            if (each.pod, each.resource) == (uid, resource)
            for device in each.devices
        ]
        request = plugins.PreferredAllocationRequest()
        request.container_requests.add(
            available_deviceIDs=free,
            must_include_deviceIDs=[device for device in free if device in own][:count],
            allocation_size=count,
        )
        try:
            response = await _CALLS.ask(plugin.channel, request, timeout_s=_CALL_S)
        except RpcError as error:
            raise DevicesUnavailable(f"rpc error: code = {error.code.name} desc = {error.text}") from error
        return {device for each in response.container_responses for device in each.deviceIDs}

    def _assigned(self, pod_uid: str, container: Container, resource: str) -> list[str] | None:
        """Returns the devices that a container already has; None if none were assigned."""
        place = pod_uid, container.name, resource
        return next(
            (each.devices for each in self._assignments if (each.pod, each.container, each.resource) == place), None
        )

    def _free(self, pod_uid: str, resource: str, plugin: _Plugin) -> list[str]:
        """Returns the healthy devices that a container of the pod can get, also those of its init containers."""
        used = {
            device
            for each in self._assignments
            if each.resource == resource and (each.pod != pod_uid or not each.is_passing)
            for device in each.devices
        }
        return [device for device, is_healthy in plugin.devices.items() if is_healthy and device not in used]

    def _assign(
        self, pod: Pod, container: Container, resource: str, count: int, plugin: _Plugin, preferred: Collection[str]
    ) -> list[str]:
        """Returns the IDs of a container's devices: the preferred ones that are still free, and then others."""
        assert pod.metadata is not None and pod.metadata.uid is not None and pod.spec is not None
        uid = pod.metadata.uid
        if (assigned := self._assigned(uid, container, resource)) is not None:
            return assigned
        free = sorted(self._free(uid, resource, plugin), key=lambda device: device not in preferred)
        if len(free) < count:
            why = f"requested number of devices unavailable for {resource}. Requested: {count}, Available: {len(free)}"
            raise DevicesUnavailable(why)
        is_init = any(each.name == container.name for each in pod.spec.initContainers or ())
        is_passing = is_init and container.restartPolicy != "Always"
        self._assignments.append(Assignment(uid, container.name, resource, free[:count], is_passing))
        self._save()
        return free[:count]

    async def _ask(self, plugin: _Plugin, ids: Sequence[str], needs: ContainerDevices) -> None:
        """Adds what a plugin says about devices to the needs of their container."""
        request = plugins.AllocateRequest(container_requests=[plugins.ContainerAllocateRequest(devices_ids=ids)])
        try:
            response = await _CALLS.ask(plugin.channel, request, timeout_s=_CALL_S)
            if plugin.needs_start_call:
                start = plugins.PreStartContainerRequest(devices_ids=ids)
                await _CALLS.ask(plugin.channel, start, timeout_s=_CALL_S)
        except RpcError as error:
            raise DevicesUnavailable(f"rpc error: code = {error.code.name} desc = {error.text}") from error
        for each in response.container_responses:
            needs.environment |= _mapping(each.envs)
            needs.mounts += each.mounts
            needs.devices += each.devices
            needs.cdi_ids += [device.name for device in each.cdi_devices]

    def _save(self) -> None:
        new = self._file.with_suffix(".new")
        new.write_bytes(msgspec.json.encode(self._assignments))
        new.replace(self._file)


def _mapping(values: Mapping[str, str]) -> dict[str, str]:
    return dict(values.items())
