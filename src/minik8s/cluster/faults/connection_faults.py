"""Describes a cut or a delay between two groups of components, for the processes that apply it. Pure."""

from collections.abc import Collection, Iterable

from minik8s.cluster.directory.cluster import Cluster
from minik8s.kit.process.network_fault_files import Address, AffectedConnections

ALL = "all"
DIRECTIONS = ("both", "outgoing", "incoming")
_KUBELET_PORT = 10250


def default_peers(cluster: Cluster, targets: Collection[str]) -> str:
    """Return from what the targets are cut off by default: servers from the store, so that clients still reach them,
    and other components from everything."""
    return "store" if set(targets) <= {*cluster.store_names, *cluster.apiserver_names} else ALL


def connections_between(
    cluster: Cluster, targets: Collection[str], peers: Collection[str], direction: str
) -> tuple[AffectedConnections, ...]:
    """Return the connections between targets and peers, whichever side opens them. `direction` is that of the data,
    as the targets see it."""
    sends, receives = direction != "incoming", direction != "outgoing"
    both_sides = (
        AffectedConnections(
            sources=frozenset(targets), destinations=_addresses(cluster, peers), hits_sent=sends, hits_received=receives
        ),
        AffectedConnections(
            sources=frozenset(peers), destinations=_addresses(cluster, targets), hits_sent=receives, hits_received=sends
        ),
    )
    return tuple(side for side in both_sides if side.sources and side.destinations)


def _addresses(cluster: Cluster, names: Iterable[str]) -> frozenset[Address]:
    """Return the addresses at which other components reach these."""
    names = set(names)
    hosts = {"127.0.0.1", cluster.host_ip, cluster.store_ip}
    ports = [port for listener, port in cluster.ports.items() if listener.partition("/")[0] in names]
    nodes = [node for node in cluster.node_names if not names.isdisjoint((node, f"kubelet-{node}"))]
    if cluster.engine == "fake" and names.issuperset(cluster.node_agents):
        nodes = cluster.node_names
    kubelets = [(ip, _KUBELET_PORT) for node in nodes for ip in cluster.node_ips(node)]
    return frozenset([*((host, port) for host in hosts for port in ports), *kubelets])
