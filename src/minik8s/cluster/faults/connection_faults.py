"""Describes a cut or a delay between two groups of components, for the processes that apply it. Pure."""

from collections.abc import Collection, Iterable

from minik8s.cluster.directory.cluster import KUBELET_PORT, KUBELETS, Cluster
from minik8s.kit.net.canonical_address import split_host_port
from minik8s.kit.process.network_fault_files import Address, AffectedConnections

ALL = "all"
DIRECTIONS = ("both", "outgoing", "incoming")
EXTERNAL_STORE = "the external store"


def default_peers(cluster: Cluster, targets: Collection[str]) -> str:
    """Return the group from which the targets are cut off by default.

    Servers are cut off from the store, so that clients still reach them. Other components are cut off from everything.
    """
    return "store" if set(targets) <= {*cluster.store_names, *cluster.apiserver_names} else ALL


def store_ends(cluster: Cluster) -> list[str]:
    """Return the names that stand for the store as one end of connections."""
    return [EXTERNAL_STORE] if cluster.has_external_store else cluster.store_names


def connections_between(
    cluster: Cluster, targets: Collection[str], peers: Collection[str], direction: str
) -> tuple[AffectedConnections, ...]:
    """Return the connections between targets and peers, whichever side opens them. `direction` is that of the data,
    as the targets see it."""
    sends = direction != "incoming"
    receives = direction != "outgoing"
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
    addresses: set[Address] = set()
    for listener, port in cluster.ports.items():
        component = listener.partition("/")[0]  # A listener is named COMPONENT or COMPONENT/PURPOSE.
        if component in names:
            addresses.update((host, port) for host in hosts)
    # Simulated nodes have no processes of their own. Naming all processes that simulate nodes names all nodes.
    has_all_nodes = cluster.engine == "fake" and names.issuperset(cluster.node_agents)
    for node in cluster.node_names:
        if has_all_nodes or node in names or f"kubelet-{node}" in names:
            addresses.update((ip, _kubelet_port(cluster)) for ip in cluster.node_ips(node))
    if EXTERNAL_STORE in names:
        addresses.update(map(_endpoint_address, cluster.store_urls))
    return frozenset(addresses)


def _kubelet_port(cluster: Cluster) -> int:
    chosen = cluster.extra_config.get("nodes.port") or cluster.extra_config.get("kubelet.port")
    return int(chosen) if chosen else cluster.ports.get(KUBELETS, KUBELET_PORT)


def _endpoint_address(url: str) -> Address:
    """Return the address of a URL, with the host spelled as an API server passes it to its event loop."""
    return split_host_port(url.partition("://")[2].rstrip("/"))
