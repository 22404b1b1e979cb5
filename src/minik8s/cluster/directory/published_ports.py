"""Parses and checks the ports that the user publishes on the machine (--publish), or opens to pods (--open-port)."""

import errno
import socket
from collections.abc import Collection, Iterable
from contextlib import suppress
from ipaddress import IPv4Address

from msgspec.structs import replace

from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.record import INGRESS_LISTENERS, PublishedPort
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.kit.linux import tcp_listeners, udp_sockets
from minik8s.kit.net.own_address import EVERY_ADDRESS
from minik8s.kit.rootless.port_owners import ipv6_loopback_port_owner, port_owner

_NODE_PORTS = range(30000, 32768)


def parse_published_port(text: str) -> PublishedPort:
    """Parse [IP:]PORT:TARGET. Raises ValueError."""
    parts = text.split(":")
    if len(parts) == 2:
        parts.insert(0, "127.0.0.1")
    if len(parts) != 3:
        raise ValueError(f"{text!r} is not PORT:TARGET, as in 8080:80, or IPv4:PORT:TARGET")
    host, port, target = parts
    try:
        ip = str(IPv4Address(host))
    except ValueError:
        raise ValueError(f"{host!r} is not an IPv4 address") from None
    return PublishedPort(ip, parse_port(port), parse_port(target))


def parse_port(text: str) -> int:
    """Parse the number of a TCP port. Raises ValueError."""
    if not (text.isdecimal() and 0 < int(text) < 65536):
        raise ValueError(f"{text!r} is not a TCP port from 1 to 65535")
    return int(text)


def check_ports(cluster: Cluster) -> None:
    """Check that the published and open ports fit each other and the cluster. Raises ClusterError."""
    if cluster.published_ports or cluster.open_ports:
        if cluster.is_copy:
            raise ClusterError(f"--publish and --open-port: cluster {cluster.name} is a copy, and so has no network")
        if cluster.machine:
            raise ClusterError("--publish and --open-port work only on the machine that has created the cluster")
    by_number: dict[int, list[PublishedPort]] = {}  # A file may map all node ports, which are thousands.
    for published in cluster.published_ports:
        by_number.setdefault(published.port, []).append(published)
    for published in cluster.published_ports:
        if error := _target_error(published, cluster) or _conflict_error(published, by_number[published.port], cluster):
            raise ClusterError(f"{published.setting}: {error}")
    for port in cluster.open_ports:
        if listener := _listener_at(port, cluster):
            raise ClusterError(f"--open-port {port}: the cluster has this port for {listener}")


def listening_error(ports: Iterable[PublishedPort], running: Iterable[Cluster]) -> str:
    """Return why one of the ports cannot be published now; "" if all can. `running` are the other clusters that run.

    Users may give the same port to several clusters, and run one of them at a time.
    """
    owners: dict[PublishedPort, str] = {}
    for cluster in running:
        owners |= dict.fromkeys(cluster.published_ports, cluster.name)
    for published in ports:
        for other, name in owners.items():
            if overlap(published, other):
                return f"{published.setting}: cluster {name} has this port: stop that cluster, or give another port"
        if error := _bind_error(published) or _ipv6_loopback_error(published):
            return f"{published.setting}: {error}"
    return ""


def moving_error(published: PublishedPort, own_ips: Collection[str]) -> str:
    """Return why a port that a running cluster has at `own_ips` cannot get another address; "" if it can."""
    if EVERY_ADDRESS in own_ips:  # No other program can have the port, but the machine may lack the address.
        error = _bind_error(replace(published, port=0))
    elif published.ip != EVERY_ADDRESS:
        error = _bind_error(published)
    else:
        errors = (_bind_error(replace(published, ip=ip)) for ip in _listener_ips(published) - set(own_ips))
        error = next(filter(None, errors), "")
    return error and f"{published.setting}: {error}"


def _listener_ips(published: PublishedPort) -> set[str]:
    """Return the IPv4 addresses at which programs have the number of a port, with its protocol."""
    with suppress(OSError):
        if published.protocol == "UDP":
            return udp_sockets.list_bound_ips(published.port)
        with tcp_listeners.open_diag_socket() as diag:
            listeners = tcp_listeners.list_listeners(diag)
            return {listener.ip for listener in listeners if listener.port == published.port and ":" not in listener.ip}
    return set()


def _target_error(published: PublishedPort, cluster: Cluster) -> str:
    if published.node:
        return ""
    if published.target in INGRESS_LISTENERS:
        _, port = cluster.ingress_address(published.target)
        if port != published.port:
            return (
                f"another --publish or --extra-config gives the Ingress the port {port}, and it can have only one. "
                "--publish '' removes the earlier ports"
            )
    elif published.target not in _NODE_PORTS and "apiserver.service-node-port-range" not in cluster.extra_config:
        return f"the target must be 80 or 443 for the Ingress, or a node port from 30000 to {_NODE_PORTS[-1]}"
    return ""


def _conflict_error(published: PublishedPort, rivals: list[PublishedPort], cluster: Cluster) -> str:
    for other in rivals:
        if other != published and overlap(published, other):
            return f"{other.setting} has the same port"
    own_listener = INGRESS_LISTENERS.get(published.target, "")
    listener = _listener_at(published.port, cluster, except_for=own_listener)
    if published.protocol != "TCP" and listener != "dns":  # No other listener has UDP.
        return ""
    return f"the cluster has this port for {listener}" if listener else ""


def _listener_at(port: int, cluster: Cluster, except_for: str = "") -> str:
    """Return the name of the cluster's listener that has a port; "" if there is none."""
    return next((name for name, used in cluster.effective_ports.items() if used == port and name != except_for), "")


def overlap(first: PublishedPort, second: PublishedPort) -> bool:
    """Whether two ports would need the same socket."""
    is_same_port = first.port == second.port and first.protocol == second.protocol
    return is_same_port and (first.ip == second.ip or EVERY_ADDRESS in (first.ip, second.ip))


def _bind_error(published: PublishedPort) -> str:
    is_tcp = published.protocol == "TCP"
    with socket.socket(type=socket.SOCK_STREAM if is_tcp else socket.SOCK_DGRAM) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, is_tcp)  # With UDP, it would hide the other socket.
        try:
            probe.bind((published.ip, published.port))
        except PermissionError:
            return "you may not listen on this port: choose one above 1023"
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                return f"this machine does not have the address {published.ip}"
            ip = "127.0.0.1" if published.ip == EVERY_ADDRESS else published.ip
            owner = (is_tcp and port_owner(ip, published.port)) or "another program"
            return f"the port is in use by {owner}: stop that program, or give another port"
    return ""


def _ipv6_loopback_error(published: PublishedPort) -> str:
    """Browsers try ::1 first for `localhost` and its subdomains, so they would show the program that listens there."""
    serves_localhost = published.ip in ("127.0.0.1", EVERY_ADDRESS) and published.protocol == "TCP"
    if not serves_localhost or not _is_taken_at_ipv6_loopback(published.port):
        return ""
    owner = ipv6_loopback_port_owner(published.port) or "another program"
    return f"the port is in use by {owner}, and browsers try ::1 first: stop that program, or give another port"


def _is_taken_at_ipv6_loopback(port: int) -> bool:
    try:
        socket.create_server(("::1", port), family=socket.AF_INET6).close()
    except OSError as error:
        return error.errno == errno.EADDRINUSE  # A machine without IPv6 gives other errors.
    return False
