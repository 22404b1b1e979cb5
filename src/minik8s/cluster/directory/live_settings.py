"""Applies flags and files to the settings that can change while a cluster runs: its nodes, ports and mounts."""

import os
import re
from collections.abc import Sequence
from itertools import count

import msgspec
from msgspec.structs import replace

from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.mounts import with_mounts
from minik8s.cluster.directory.published_ports import overlap
from minik8s.cluster.directory.record import KindNodeRecord, NodeSettings, PublishedPort
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.kit.linux.node_mounts import NodeMount

_CONTROL_PLANE_ROLE = "node-role.kubernetes.io/control-plane"
_KIND_NODE_NAME = re.compile(r"(.+)-(control-plane|worker)\d*")


class RequestedLiveSettings(msgspec.Struct, frozen=True, kw_only=True):
    """The nodes, ports and mounts that the user has asked for. A list that can be None is complete, the others add."""

    nodes: int | None = None  # It cuts `node_settings`, or adds plain nodes to them.
    node_settings: list[NodeSettings] | None = None  # of node-0, node-1 and so on
    mapped_ports: list[PublishedPort] | None = None  # those with a node
    published_ports: list[PublishedPort] | None = None  # without `mapped_ports`, it also replaces those
    added_published_ports: list[PublishedPort] = []
    open_ports: list[int] | None = None
    added_open_ports: list[int] = []
    all_mounts: list[NodeMount] | None = None
    mounts: list[NodeMount] = []
    unmounted_paths: list[str] = []
    is_from_file: bool = False  # Its lists may remove what the user has not thought of.

    @property
    def node_count(self) -> int | None:
        """The number of nodes; None if the cluster keeps it."""
        if self.nodes is None and self.node_settings is not None:
            return len(self.node_settings)
        return self.nodes

    @property
    def restates_nodes(self) -> bool:
        """Whether the Nodes get back the stated labels and taints that clients have removed. Only a file does that."""
        return bool(self.node_settings)


def with_requested_live_settings(cluster: Cluster, requested: RequestedLiveSettings) -> Cluster:
    """Return the record with the requested nodes, ports and mounts. Raises ClusterError."""
    # A path that only single nodes have as a mount is known to `with_mounts` as one that becomes the nodes' own.
    of_nodes = {mount.node_path for node in cluster.node_names for mount in cluster.settings_of(node).mounts}
    own_paths = sorted({*cluster.own_paths, *of_nodes.intersection(requested.unmounted_paths)})
    cluster = replace(_with_nodes(cluster, requested), own_paths=own_paths)
    if requested.all_mounts is not None:
        cluster = with_mounts(replace(cluster, mounts=[]), requested.all_mounts, ())
    cluster = with_mounts(cluster, requested.mounts, requested.unmounted_paths)
    open_ports = cluster.open_ports if requested.open_ports is None else requested.open_ports
    return replace(
        cluster,
        published_ports=_published_ports(cluster, requested),
        open_ports=list(dict.fromkeys([*open_ports, *requested.added_open_ports])),
    )


def _published_ports(cluster: Cluster, requested: RequestedLiveSettings) -> list[PublishedPort]:
    """Return the ports, without those of nodes that are gone. An added port replaces one at the same address."""
    ports = cluster.published_ports if requested.published_ports is None else requested.published_ports
    if requested.mapped_ports is not None:
        ports = sorted({*(port for port in ports if not port.node), *requested.mapped_ports})
    ports = [port for port in ports if not port.node or port.node in cluster.node_names]
    if added := [port for port in requested.added_published_ports if port not in ports]:
        kept = [port for port in ports if port.node or not any(overlap(port, new) for new in added)]
        ports = sorted({*kept, *requested.added_published_ports})
    return ports


def _with_nodes(cluster: Cluster, requested: RequestedLiveSettings) -> Cluster:
    nodes = cluster.nodes if requested.node_count is None else requested.node_count
    if nodes == cluster.nodes and requested.node_settings is None and not requested.unmounted_paths:
        return cluster
    if requested.node_settings is None:
        stated = [cluster.settings_of(node) for node in cluster.node_names[:nodes]]
    else:
        stated = requested.node_settings[:nodes]
        _check_mounts_exist(stated)
    stated = [_without_mounts_at(settings, requested.unmounted_paths) for settings in stated]
    listed = cluster.nodes if requested.node_settings is None else len(requested.node_settings)
    if nodes == 1 < listed:  # As in kind, pods may run on a control plane that is the only node.
        stated = [_without_control_plane_taint(settings) for settings in stated]

    kind_nodes = _kind_nodes(cluster, stated, nodes) if cluster.kind_nodes else []
    if kind_nodes:
        stated = [replace(settings, mounts=[]) for settings in stated]
    while stated and stated[-1] == NodeSettings():
        stated.pop()
    return replace(cluster, nodes=nodes, node_settings=stated, kind_nodes=kind_nodes)


def _without_mounts_at(settings: NodeSettings, paths: Sequence[str]) -> NodeSettings:
    return replace(settings, mounts=[mount for mount in settings.mounts if mount.node_path not in paths])


def _without_control_plane_taint(settings: NodeSettings) -> NodeSettings:
    return replace(settings, taints=[taint for taint in settings.taints if taint.key != _CONTROL_PLANE_ROLE])


def _check_mounts_exist(nodes: Sequence[NodeSettings]) -> None:
    for node in nodes:
        for mount in node.mounts:
            if not os.access(mount.machine_path, os.F_OK):
                raise ClusterError(f"extraMounts: {mount.machine_path} does not exist, or you may not reach it")


def _kind_nodes(cluster: Cluster, stated: Sequence[NodeSettings], nodes: int) -> list[KindNodeRecord]:
    """Return the nodes of a cluster of `kind` with their mounts. A node keeps its name for ever, as volumes have it."""
    records = list(cluster.kind_nodes)
    for index in range(len(records), nodes):
        has_existed = f"kubelet-node-{index}/health" in cluster.ports
        is_control_plane = index < len(stated) and _CONTROL_PLANE_ROLE in stated[index].labels
        name = "" if has_existed else _next_kind_name(records, "control-plane" if is_control_plane else "worker")
        records.append(KindNodeRecord(name=name or f"node-{index}"))
    for index, settings in enumerate(stated):
        records[index] = replace(records[index], mounts=settings.mounts)
    return records


def _next_kind_name(records: Sequence[KindNodeRecord], role: str) -> str:
    """Return a name such as ci-worker2; "" if the other nodes have no such names."""
    first = _KIND_NODE_NAME.fullmatch(records[0].name)
    if first is None:
        return ""
    taken = {record.name for record in records}
    names = (f"{first[1]}-{role}{number if number > 1 else ''}" for number in count(1))
    return next(name for name in names if name not in taken)
