"""The configuration and context of the CSI storage controllers, with the capabilities of their CSI driver."""

from collections.abc import Collection
from typing import Any

import msgspec
from google.protobuf.message import Message

from minik8s.api.core_v1 import PERSISTENTVOLUMECLAIMS, PersistentVolume, PersistentVolumeClaim
from minik8s.api.volumes import volume_matching
from minik8s.client import context
from minik8s.client.context import Watch
from minik8s.client.controller import Writes
from minik8s.client.csi_connection import CsiConnection, CsiConnectionError
from minik8s.client.leader import LeaderElectionTiming
from minik8s.wire.csi import csi_pb2 as csi

__all__ = ["Config", "Context", "CsiDriverInfo", "Watch", "claim_ref_keys", "write_claim_status"]

Can = csi.ControllerServiceCapability.RPC.Type
"""The capabilities that a driver's controller service can have, such as `Can.EXPAND_VOLUME`."""


class CsiDriverInfo(msgspec.Struct, frozen=True):
    """The name and capabilities of a CSI driver, and the connection to it."""

    name: str
    plugin: CsiConnection
    abilities: Collection[int] = ()  # capabilities of the controller service; empty if the driver has none
    has_topology: bool = False  # some volumes are accessible from some nodes only
    grows_on_nodes: bool = False  # the node service can expand volumes

    async def call(self, request: Message) -> Any:
        """Sends a request to the driver and returns the response. Raises CsiConnectionError."""
        return await self.plugin.call(request)


class Config(msgspec.Struct, frozen=True):
    """The settings of the CSI storage controllers."""

    driver: CsiDriverInfo
    capacity_s: float = 60.0  # interval between updates of the free capacity
    workers: int = 5  # concurrent keys per controller
    leader_elect: bool = True
    timing: LeaderElectionTiming = msgspec.field(default_factory=LeaderElectionTiming)  # of the leader election Lease


Context = context.Context[Config]
"""The configuration, API client and informers that every storage controller receives."""


def claim_ref_keys(volume: PersistentVolume) -> list[str]:
    """Returns the key of the claim that a volume is reserved for, if there is one."""
    claim_ref = volume.spec.claimRef
    return [f"{claim_ref.namespace}/{claim_ref.name}"] if claim_ref else []


async def write_claim_status(claim: PersistentVolumeClaim, status: dict[str, Any], writes: Writes) -> None:
    """Patches the status of a claim. Raises StatusError Conflict if the claim has changed since it was read."""
    change = volume_matching.patch_with_precondition(claim, {"status": status})
    meta = claim.metadata
    await writes.patch(PERSISTENTVOLUMECLAIMS, meta.name, change, namespace=meta.namespace, subresource="status")


async def read_driver_info(plugin: CsiConnection) -> CsiDriverInfo:
    """Asks a CSI driver for its name and capabilities. Raises CsiConnectionError if it does not respond."""
    info = await plugin.call(csi.GetPluginInfoRequest())
    plugin_capabilities = await plugin.call(csi.GetPluginCapabilitiesRequest())
    services = {
        capability.service.type
        for capability in plugin_capabilities.capabilities
        if capability.WhichOneof("type") == "service"
    }
    service = csi.PluginCapability.Service.Type
    abilities: set[int] = set()
    if service.CONTROLLER_SERVICE in services:
        capabilities = await plugin.call(csi.ControllerGetCapabilitiesRequest())
        abilities = {capability.rpc.type for capability in capabilities.capabilities}
    has_topology = service.VOLUME_ACCESSIBILITY_CONSTRAINTS in services
    return CsiDriverInfo(info.name, plugin, abilities, has_topology, await _supports_node_expansion(plugin))


async def _supports_node_expansion(plugin: CsiConnection) -> bool:
    """Whether the driver's node service can expand volumes.

    As upstream, the request goes to the same socket. False for a driver whose node service has a socket of its own.
    """
    try:
        capabilities = await plugin.call(csi.NodeGetCapabilitiesRequest())
    except CsiConnectionError as error:
        if error.code != "UNIMPLEMENTED":
            raise
        return False
    return any(
        capability.rpc.type == csi.NodeServiceCapability.RPC.Type.EXPAND_VOLUME
        for capability in capabilities.capabilities
    )
