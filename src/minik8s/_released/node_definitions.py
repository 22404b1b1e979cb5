"""Functions about nodes that earlier releases had, and that nothing calls. Programs reach them by their old names."""

from collections.abc import Iterable, Sequence
from pathlib import Path

import msgspec

from minik8s.api.core_v1 import HostPathVolumeSource, Node, PersistentVolume
from minik8s.control.controllers.nodes.node_health import ready_status
from minik8s.node.disks import disk_content, staging
from minik8s.node.proxy import packet_rules
from minik8s.node.proxy.rules import ServiceEndpoint
from minik8s.node.proxy.traffic_policy import LoopbackNodes, ProxyNodeSets


def is_full_disruption(nodes: Sequence[Node]) -> bool:
    """Whether no node is ready.

    Then the controller is probably cut off from the nodes itself, and evictions would do harm.
    """
    return bool(nodes) and all(ready_status(node) != "True" for node in nodes)


def simulated_volume(volume: PersistentVolume, home: Path) -> PersistentVolume:
    """Returns an empty directory in place of a volume, for pods of a fake runtime, which run no programs.

    So no driver is needed, and no directory of a local volume, which a simulated node does not have.
    """
    folder = HostPathVolumeSource(path=str(home / "pretended" / (volume.metadata.name)), type="DirectoryOrCreate")
    others = {"csi": None, "iscsi": None, "local": None}
    spec = msgspec.structs.replace(volume.spec, hostPath=folder, volumeMode="Filesystem", **others)
    return msgspec.structs.replace(volume, spec=spec)


def only_ipv4(endpoints: Sequence[ServiceEndpoint]) -> tuple[ServiceEndpoint, ...]:
    """Returns the IPv4 endpoints."""
    return packet_rules._endpoints_of_ip_version(endpoints, 4)


def node_sets_for_loopback_nodes(nodes: Iterable[Node], *, node_ports_ip: str = "") -> ProxyNodeSets:
    """Returns the host of all nodes that have a loopback address, as `LoopbackNodes.node_sets`."""
    loopback = LoopbackNodes()
    for node in nodes:
        loopback.add(node)
    return loopback.node_sets(node_ports_ip)


def grow_disk(disk: Path, place: Path) -> None:
    """Grows a device, and the file system that is mounted at `place`, if there is one, to the size of the file."""
    staging.grow(disk, disk_content.read(disk, is_copy=True), has_file_system=place.is_dir())


IDEMPOTENT = frozenset({"GET", "HEAD", "OPTIONS", "PUT", "DELETE", "TRACE"})
