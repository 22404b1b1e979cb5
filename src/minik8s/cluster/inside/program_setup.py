"""Prepares this process for a program that is to run in a cluster's network: its network, names, ports and user."""

import os
import socket
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import chain
from pathlib import Path

from minik8s.cluster.clients.cluster_network import network_holder
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.inside import name_service, program_start, published_ports, ssh_settings
from minik8s.cluster.inside.published_ports import ProgramPort, RelayTarget
from minik8s.cluster.inside.user_proxies import listen_for_proxies
from minik8s.cluster.processes.supervisor_state import BROKER_SOCKET
from minik8s.kit.net.proxy_bypass import bypass_proxy
from minik8s.kit.rootless.socket_broker import SocketBroker
lazy from minik8s.api.core_v1 import SERVICES
lazy from minik8s.api.documents import name_of, namespace_of
lazy from minik8s.client.blocking.rest import list_pages
lazy from minik8s.cluster.clients import api

_DEFAULT_DOMAIN = "cluster.local"


def enter_cluster(
    cluster: Cluster, directory: Path, namespace: str, ports: Sequence[ProgramPort], environment: Mapping[str, str]
) -> dict[str, str]:
    """Give this process, which must have one thread, the network and the names that a pod in `namespace` has.

    Returns the variables that must change there. A cluster without namespaces has its addresses on the machine, but no
    names. Raises ClusterError, OSError.
    """
    holder = network_holder(directory)
    if cluster.engine == "fake":
        raise ClusterError(
            f"the pods of cluster {cluster.name} are simulated, so it has no network to run a program in"
        )

    # In the machine's network, the program's own port is already one of the machine.
    targets = {_listen(port): port.relay_target for port in ports if holder or not port.is_unchanged}
    user = program_start.UserIdentity()
    if holder:
        program_start.enter_network(holder)
        if not user.is_root:
            ssh_settings.adopt_included_files()
    elif cluster.has_networks:
        program_start.separate_mounts()
    if cluster.has_networks:
        name_service.use_cluster_names(cluster.dns_ip, _domain_of(cluster), namespace)
        user.restore()
    proxies = listen_for_proxies(environment) if holder else []
    on_machine = partial(SocketBroker(directory / BROKER_SOCKET).create_socket, socket.SOCK_STREAM)
    targets |= {proxy.listener: RelayTarget(proxy.ips, proxy.port, on_machine) for proxy in proxies}
    if targets:
        published_ports.start_relay(targets)
    return {proxy.variable: proxy.url for proxy in proxies}


def proxy_exceptions(
    cluster: Cluster, directory: Path, namespace: str, environment: Mapping[str, str]
) -> dict[str, str]:
    """Return the variables with which a program does not ask the user's HTTP proxy for pods and Services."""
    hosts = [".svc", f".{_domain_of(cluster)}", cluster.cidr, cluster.service_cidr, *cluster.fixed_hosts]
    # The names are listed only if there is a proxy.
    return bypass_proxy(environment, chain(hosts, _short_service_names(cluster, directory, namespace)))


def _short_service_names(cluster: Cluster, directory: Path, namespace: str) -> Iterator[str]:
    """Yield the names for which NO_PROXY has no pattern. A program also runs while the API is down, without them."""
    with suppress(*api.API_FAILURES):
        for page in list_pages(api.admin_api(cluster, directory).get, SERVICES.path()):
            for service in page["items"]:
                yield f"{name_of(service)}.{namespace_of(service)}"
                if namespace_of(service) == namespace:
                    yield name_of(service)


def _domain_of(cluster: Cluster) -> str:
    return cluster.extra_config.get("dns.cluster-domain", _DEFAULT_DOMAIN).strip(".")


def _listen(port: ProgramPort) -> socket.socket:
    try:
        return published_ports.open_listener(port.ip, port.port)
    except OSError as error:
        reason = os.strerror(error.errno or 0)
        raise ClusterError(f"--publish: cannot listen at {port.ip}:{port.port}: {reason}") from error
