"""The drivers of Dynamic Resource Allocation on a node, and calls to them.

They register like CSI drivers, by a socket in `plugins_registry`: `volumes/csi/registry` finds it, and calls
`register_plugin`.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from google.protobuf.message import Message

from minik8s.kit.rpc.channel import Channel
from minik8s.kit.rpc.protobuf_calls import ProtobufServiceClient
from minik8s.kit.rpc.status import RpcError
from minik8s.node.kubelet.volumes.plugin_paths import path_on_node
from minik8s.wire.devices import dra_pb2 as dra

TYPE = "DRAPlugin"
"""The type of these plugins in their registration."""

SERVICES = ("v1.DRAPlugin", "v1beta1.DRAPlugin")
"""The versions of the protocol that this kubelet supports. A driver says which one it prefers."""
_CALL_S = 45.0  # as upstream

# The messages are the same, but for a field that v1 has added.
_CALLS = {
    service: ProtobufServiceClient(
        dra.DESCRIPTOR.services_by_name.values(), package=f"k8s.io.kubelet.pkg.apis.dra.{service.partition('.')[0]}"
    )
    for service in SERVICES
}


class DraDriverError(Exception):
    """A driver is missing, or a call to it failed. The text is upstream's."""


@dataclass(slots=True)
class _DriverInstance:
    """A running instance of a driver."""

    channel: Channel
    service: str


@dataclass(slots=True)
class DraDriverRegistry:
    """The registered drivers by name, with the sockets of their instances: an update runs two for a while."""

    _instances: dict[str, dict[str, _DriverInstance]] = field(default_factory=dict)  # by name and socket, oldest first
    root: Path | None = None  # of the kubelet; None: sockets are where drivers say

    @property
    def names(self) -> Collection[str]:
        """The names of the registered drivers."""
        return self._instances.keys()

    async def register_plugin(self, name: str, endpoint: str, versions: Sequence[str]) -> str:
        """Registers a driver. Returns why that is impossible, or ""."""
        service = next((version for version in versions if version in SERVICES), None)
        if service is None:
            offered = _quoted_list(versions)
            supported = _quoted_list(SERVICES)
            why = f"none of services supported by the plugin ({offered}) are supported by the kubelet ({supported})"
            return f"invalid supported gRPC versions of DRA driver plugin {name} at endpoint {endpoint}: {why}"
        instances = self._instances.setdefault(name, {})
        if previous := instances.pop(endpoint, None):
            await previous.channel.close()
        socket_path = path_on_node(endpoint, self.root) if self.root else endpoint
        instances[endpoint] = _DriverInstance(Channel(f"unix:{socket_path}"), service)
        return ""

    async def deregister_plugin(self, name: str, endpoint: str) -> None:
        """Removes an instance of a driver, whose socket is gone."""
        instances = self._instances.get(name, {})
        if instance := instances.pop(endpoint, None):
            await instance.channel.close()
        if not instances:
            self._instances.pop(name, None)

    def channels(self) -> list[tuple[str, Channel]]:
        """Returns the name and the connection of each instance."""
        channels = []
        for name, instances in self._instances.items():
            channels += [(name, instance.channel) for instance in instances.values()]
        return channels

    def connected_drivers(self) -> set[str]:
        """Returns the drivers with an instance that is connected, and starts to connect to the other instances."""
        for instances in self._instances.values():
            for instance in instances.values():
                if not instance.channel.is_ready:
                    instance.channel.connect()
        return {name for name, channel in self.channels() if channel.is_ready}

    def check_registered(self, name: str) -> None:
        """Raises DraDriverError if the driver is not registered."""
        if name not in self._instances:
            raise DraDriverError(f"DRA driver {name} is not registered")

    async def call(self, name: str, request: Message) -> Any:
        """Sends a request to the newest instance of a driver that is connected, or else to the newest one.

        Returns the response. Raises DraDriverError.
        """
        self.check_registered(name)
        newest_first = list(reversed(self._instances[name].values()))
        connected = [instance for instance in newest_first if instance.channel.is_ready]
        instance = (connected or newest_first)[0]
        try:
            return await _CALLS[instance.service].call_unary(instance.channel, request, timeout_s=_CALL_S)
        except RpcError as error:
            code = error.code.name.title().replace("_", "")  # As Go spells it: DeadlineExceeded.
            raise DraDriverError(f"rpc error: code = {code} desc = {error.text}") from error


def _quoted_list(versions: Sequence[str]) -> str:
    """Formats versions as upstream's messages do: ["a" "b"]."""
    return "[" + " ".join(f'"{version}"' for version in versions) + "]"
