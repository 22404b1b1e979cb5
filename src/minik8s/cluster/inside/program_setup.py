"""Prepares this process for a program that is to run in a cluster's network: its network, names, ports and user."""

import os
import socket
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path

from minik8s.cluster.clients.cluster_network import network_holder
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.inside import name_service, program_start, published_ports, ssh_settings
from minik8s.cluster.inside.published_ports import ProgramPort
from minik8s.cluster.inside.user_proxies import ClusterHosts, listen_for_proxies
from minik8s.cluster.processes.supervisor_state import BROKER_SOCKET
from minik8s.kit.net.proxy_bypass import bypass_proxy
from minik8s.kit.rootless.socket_broker import SocketBroker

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
    domain = cluster.extra_config.get("dns.cluster-domain", _DEFAULT_DOMAIN).strip(".")
    user = program_start.UserIdentity()
    if holder:
        program_start.enter_network(holder)
        if not user.is_root:
            ssh_settings.adopt_included_files()
    elif cluster.has_networks:
        program_start.separate_mounts()
    if cluster.has_networks:
        name_service.use_cluster_names(cluster.dns_ip, domain, namespace)
        user.restore()
    broker = SocketBroker(directory / BROKER_SOCKET)
    on_machine = partial(broker.create_socket, socket.SOCK_STREAM) if holder else socket.socket
    proxies = listen_for_proxies(environment, on_machine) if cluster.has_networks else []
    rules = [".svc", f".{domain}", "127.0.0.0/8", cluster.cidr, cluster.service_cidr, *cluster.fixed_hosts]
    hosts = ClusterHosts(",".join(rules), name_service.cluster_domains(domain, namespace))
    if targets or proxies:
        published_ports.start_relay(targets, {proxy.listener: proxy.handler(hosts) for proxy in proxies})
    return bypass_proxy(environment, rules) | {proxy.variable: proxy.url for proxy in proxies}


def _listen(port: ProgramPort) -> socket.socket:
    try:
        return published_ports.open_listener(port.ip, port.port)
    except OSError as error:
        reason = os.strerror(error.errno or 0)
        raise ClusterError(f"--publish: cannot listen at {port.ip}:{port.port}: {reason}") from error
