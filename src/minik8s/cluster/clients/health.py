"""Checks the health of a component with its /readyz endpoint on loopback."""

import http.client
import re
import socket
from collections.abc import Callable
from contextlib import closing

from minik8s.cluster.clients.api import api_client
from minik8s.cluster.clients.cluster_network import connect_in
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.enclosing_cluster import enclosing_directory
from minik8s.cluster.processes.namespaces import call_in_network_namespace
from minik8s.cluster.processes.supervisor_state import BROKER_SOCKET
from minik8s.kit.linux.privileges import is_namespace_root
from minik8s.kit.rootless.namespace_sockets import NamespaceSockets
lazy from minik8s.kit.rootless.socket_broker import SocketBroker

_CONNECT_TIMEOUT_S = 2.0


def health_port(cluster: Cluster, component: str) -> int | None:
    """Return the port where a component serves /readyz over HTTP; None for API servers, which use their own port."""
    return cluster.ports.get(f"{component}/health")


def health_port_flag(command: list[str]) -> int:
    """Return the --health-port of a command; 0 if it has none."""
    values = re.findall(r"--health-port[= ](\d+)", " ".join(command))  # "--health-port=80" or "--health-port 80"
    return int(values[-1]) if values else 0  # The last one counts.


def check_component_health(cluster: Cluster, certificates: ClusterCertificates, component: str, pid: int) -> str:
    """Return `ok`, or the problem of a running component."""
    port = health_port(cluster, component)
    if port is not None:
        return check_health_port(cluster, port, pid)
    is_apiserver = f"{component}/rest" in cluster.ports
    if is_apiserver:
        api = api_client(cluster.apiserver_url(component), certificates.admin_identity())
        return "ok" if api.is_ready() else "/readyz fails"
    return "ok"  # Components of a joined node have no /readyz: they are healthy while they run.


def check_health_port(cluster: Cluster, port: int, pid: int) -> str:
    """Return `ok`, or the problem that a process reports at this port of its loopback."""
    # Each network namespace has its own loopback.
    if cluster.is_rootless:
        if f"127.0.0.1:{port}" in cluster.forwards():
            return check_readyz(port)
        if not is_namespace_root():  # Root needs no helper process.
            return check_readyz(port, lambda: _connect_in_network_of(pid, port))
    if not cluster.has_networks:
        return check_readyz(port)
    try:
        return call_in_network_namespace(pid, lambda: check_readyz(port))
    except FileNotFoundError, ProcessLookupError:
        return "it has ended"


def check_readyz(port: int, connect: Callable[[], socket.socket] | None = None, *, timeout_s: float = 2.0) -> str:
    """Return `ok`, or the problem that /readyz reports. `connect` opens the connection in another network namespace."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=timeout_s)
    try:
        if connect:
            connection.sock = connect()
            connection.sock.settimeout(timeout_s)
        connection.request("GET", "/readyz")
        response = connection.getresponse()
        body = response.read().decode(errors="replace")
    except (OSError, http.client.HTTPException) as error:
        return str(error) or type(error).__name__
    finally:
        connection.close()
    if response.status == 200:
        return "ok"
    # The body has a line for each check. That of a failed check begins with "[-]".
    failed = [line.removeprefix("[-]") for line in body.splitlines() if line.startswith("[-]")]
    return "; ".join(failed) or f"/readyz returns {response.status}"


def _connect_in_network_of(pid: int, port: int) -> socket.socket:
    if directory := enclosing_directory():  # This process may not enter the namespaces.
        broker = SocketBroker(directory / BROKER_SOCKET)
        return broker.connect_in_network_of(pid, port, _CONNECT_TIMEOUT_S)
    with closing(NamespaceSockets(pid)) as network:
        return connect_in(network, ("127.0.0.1", port), _CONNECT_TIMEOUT_S)
