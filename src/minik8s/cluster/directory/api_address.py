"""Checks and records the user's choices for the address of the API: its port, and further names of its certificate."""

from collections.abc import Iterable, Mapping
from ipaddress import ip_address

from minik8s.api.syntax.names import dns_subdomain_errors
from minik8s.cluster.directory.addresses import has_permission_to_listen, is_port_free
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.record_files import ClusterError

_LISTENER = "loadbalancer"


def check_port(port: int, previous: Cluster | None, neighbours: Iterable[Cluster], *, has_processes: bool) -> None:
    """Check that a cluster can have this port for its API. Raises ClusterError.

    Users may give the same port to several clusters, and run one of them at a time.
    """
    is_own = previous is not None and previous.ports.get(_LISTENER) == port
    if is_own and has_processes:
        return
    if not is_own:
        for cluster in filter(None, (previous, *neighbours)):
            _check_is_not_recorded(port, cluster)
    if not has_permission_to_listen("127.0.0.1", port):
        raise ClusterError(f"--apiserver-port {port}: you may not listen on this port: choose one above 1023")
    if not is_port_free(port):
        raise ClusterError(
            f"--apiserver-port {port}: another program or cluster has it: stop that, or give another port"
        )


def _check_is_not_recorded(port: int, cluster: Cluster) -> None:
    if port == cluster.api_port:
        return
    for listener, listener_port in cluster.ports.items():
        if listener_port == port and listener not in ("advertised", "ingress", "ingress/https"):
            raise ClusterError(f"--apiserver-port {port}: cluster {cluster.name} has this port for {listener}")


def ports_with_api_port(ports: Mapping[str, int], api_port: int, former_api_port: int) -> dict[str, int]:
    """Return a cluster's ports with the one that the user has chosen, or without the one that was given up."""
    if api_port:
        return {**ports, _LISTENER: api_port}
    return {name: port for name, port in ports.items() if name != _LISTENER or not former_api_port}


def ports_as_before(cluster: Cluster, previous: Cluster) -> dict[str, int]:
    """Return a cluster's ports, with the one for the API that it had in `previous`."""
    return {**cluster.ports, _LISTENER: previous.ports.get(_LISTENER, cluster.ports[_LISTENER])}


def check_certificate_names(names: Iterable[str]) -> None:
    """Check that each name is an IP address, or a DNS name that may begin with a wildcard. Raises ClusterError."""
    for name in names:
        try:
            ip_address(name)
        except ValueError:
            if dns_subdomain_errors(name.removeprefix("*.")):
                raise ClusterError(f"--apiserver-names: {name!r} is neither a DNS name nor an IP address") from None
