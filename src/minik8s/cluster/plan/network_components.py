"""The tasks of network components: proxies for Services, DNS, Ingresses, routes to other machines, and egress."""

from pathlib import Path
from urllib.parse import urlsplit

import msgspec

from minik8s.cluster.directory.cluster import INGRESS_HOST, Cluster
from minik8s.cluster.directory.record import INGRESS_LISTENERS, PublishedPort
from minik8s.cluster.plan import nodes
from minik8s.cluster.plan.network import (
    egress_link_addresses,
    host_interface_name,
    ingress_source_addresses,
)
from minik8s.cluster.plan.shared_flags import SharedFlagBuilder
from minik8s.cluster.plan.tasks import CRYPTOGRAPHY, STAGE_CLIENT, STAGE_RUNTIME, Flags, build_task, join_pairs
from minik8s.cluster.processes.namespaces import HOST, OUTSIDE
from minik8s.cluster.processes.supervisor_state import BROKER_SOCKET, SupervisedTask
from minik8s.kit.net.machine_route import MachineRoute


def egress_socket_path(directory: Path) -> Path:
    """Return the path of the socket through which a rootless cluster gets sockets of this machine."""
    return directory / BROKER_SOCKET


def machine_route_flags(site: SharedFlagBuilder) -> Flags:
    """Return the flags of components that call servers on the user's machine. A copy has no name for the machine."""
    cluster = site.cluster
    if cluster.is_copy:
        return {}
    gate = str(egress_socket_path(site.directory)) if cluster.is_rootless else ""
    route = MachineRoute(ip=cluster.machine_ip, open_ports=tuple(cluster.open_ports), gate=gate)
    return {"machine-route": msgspec.json.encode(route).decode()}


def host_proxy_task(site: SharedFlagBuilder) -> SupervisedTask:
    """Return the task of the proxy that makes Services reachable from this machine, or its node ports from others."""
    cluster = site.cluster
    flags = site.api_client_flags(site.certificates.component_identity("proxy"))
    flags["health-port"] = site.listener_port("proxy/health")
    if cluster.machine:
        flags |= {"proxy-mode": "nftables", "hostname-override": cluster.machine, "cluster-cidr": cluster.pod_cidr}
        flags |= nodes.BETWEEN_MACHINES
    elif cluster.has_proxy_for_nodes:
        flags["nodeport-address"] = cluster.advertise_address or cluster.spare_loopback_ip
        flags["nodeports-for"] = cluster.node_cidrs

    if cluster.is_rootless:
        flags["gate"] = egress_socket_path(site.directory)
        flags["cluster-cidr"] = cluster.pod_cidr
        flags["forward"] = join_pairs(cluster.forwards())
        if cluster.store:
            flags["machine-servers"] = ",".join(urlsplit(url).netloc for url in cluster.store.endpoints)
    elif cluster.open_ports:
        flags |= _open_port_flags(cluster)

    if ports := cluster.published_node_ports:
        flags["publish"] = join_pairs({f"{published.ip}:{published.port}": published.target for published in ports})
    if cluster.mapped_ports:
        flags["map-ports"] = ",".join(_port_mapping(cluster, port) for port in cluster.mapped_ports)
    if cluster.engine == "process" and not cluster.has_networks:
        flags["check-listeners"] = "true"
    return build_task("proxy", "proxy", flags, stage=STAGE_CLIENT, imports=["minik8s.node.proxy"])


def _port_mapping(cluster: Cluster, port: PublishedPort) -> str:
    """Return an item of the proxy's flag --map-ports."""
    mapping = f"{port.ip}:{port.port}/{port.protocol}={cluster.node_ip(port.node)}:{port.target}"
    if not port.reaches_ingress:
        return mapping
    ingress_ip, ingress_port = cluster.ingress_address(port.target)
    if not port.ip.startswith("127."):  # The clients of other machines must not seem to come from loopback.
        ingress_ip = cluster.edge_ip
    return f"{mapping}={ingress_ip}:{ingress_port}"


def _open_port_flags(cluster: Cluster) -> Flags:
    forwards = {f"{cluster.machine_ip}:{port}": f"127.0.0.1:{port}" for port in cluster.open_ports}
    flags: Flags = {"forward": join_pairs(forwards)}
    if cluster.has_networks:
        # Linux accepts packets for the address of one network interface at all others, too.
        flags["forward-sources"] = cluster.cidr
    return flags


def egress_task(site: SharedFlagBuilder) -> SupervisedTask:
    """Return the task that forwards connections out of a rootless cluster."""
    flags: Flags = {
        "gate": egress_socket_path(site.directory),
        "port": site.listener_port("egress"),
        "health-port": site.listener_port("egress/health"),
        "machine-address": site.cluster.machine_ip,
        "open-ports": ",".join(map(str, site.cluster.open_ports)),
        "nameserver": egress_link_addresses(site.cluster)[1],
        "cluster-link": HOST,
    }
    return build_task("egress", "egress", flags, stage=STAGE_RUNTIME, imports=["minik8s.node.proxy"], network=OUTSIDE)


def routes_task(site: SharedFlagBuilder) -> SupervisedTask:
    """Return the task that creates routes to pods on other machines."""
    cluster = site.cluster
    flags = site.api_client_flags(site.certificates.component_identity("proxy"))
    flags |= {"cluster-cidr": cluster.pod_cidr, "network": cluster.cidr, "node-ip": cluster.advertise_address}
    if cluster.gateway:
        flags["gateway"] = cluster.gateway
    flags["health-port"] = site.listener_port("routes/health")
    return build_task("routes", "routes", flags, stage=STAGE_CLIENT, imports=["minik8s.node.routes"])


def dns_task(site: SharedFlagBuilder) -> SupervisedTask:
    """Return the task of the DNS server for Services and pods."""
    flags = site.api_client_flags(site.certificates.component_identity("dns"))
    flags |= {
        "bind-address": site.cluster.host_ip,
        "port": site.listener_port("dns"),
        "health-port": site.listener_port("dns/health"),
    }
    hosts = site.cluster.fixed_hosts
    # The DNS servers of all machines must agree, and the others do not know what the first one publishes.
    if site.cluster.publishes_ingress or site.cluster.advertise_address:
        hosts["*.localhost"] = hosts[INGRESS_HOST]
    flags["hosts"] = join_pairs(hosts)
    return build_task("dns", "dns", flags, stage=STAGE_CLIENT, imports=["minik8s.node.dns"])


def ingress_task(site: SharedFlagBuilder) -> SupervisedTask:
    """Return the task of the ingress controller."""
    flags = site.api_client_flags(site.certificates.component_identity("ingress"))
    flags |= {
        "bind-address": site.cluster.ingress_ip,
        "http-port": site.cluster.effective_ports["ingress"],
        "https-port": site.cluster.effective_ports["ingress/https"],
        "health-port": site.listener_port("ingress/health"),
        "gateway-cidr": site.cluster.gateway_cidr,
    }
    flags |= machine_route_flags(site)
    if mapped := [port for port in site.cluster.mapped_ports if port.reaches_ingress and port.target == 443]:
        flags["redirect-port"] = mapped[0].port
    if addresses := _extra_ingress_addresses(site.cluster):
        flags["extra-addresses"] = ",".join(addresses)
    if site.cluster.is_rootless:
        flags["gate"] = egress_socket_path(site.directory)
    if site.cluster.has_networks and not site.cluster.machine:
        flags["source-addresses"] = _ingress_sources_flag(site.cluster)
        flags["gateway-cidr-for-pods"] = f"{site.cluster.gateway_cidr_for_pods}@{host_interface_name(site.cluster)}"
    if site.cluster.advertise_address:  # Other machines can join, and each has an ingress controller.
        flags |= site.leader_election_flags("ingress")
    else:
        flags["leader-elect"] = "false"
    return build_task(
        "ingress", "ingress", flags, stage=STAGE_CLIENT, imports=["minik8s.node.ingress.ingress", CRYPTOGRAPHY]
    )


def _ingress_sources_flag(cluster: Cluster) -> str:
    """Return `POD_CIDR=ADDRESS` for each IP family: the address from which the controller connects to those pods."""
    pairs = zip(cluster.pod_cidrs.split(","), ingress_source_addresses(cluster), strict=True)
    return ",".join(f"{pod_cidr}={source}" for pod_cidr, source in pairs)


def _extra_ingress_addresses(cluster: Cluster) -> list[str]:
    """Return the addresses for pods, as `IP:PORT@INTERFACE`, and the published ones.

    Without root, the proxy forwards the published ones.
    """
    addresses = []
    if cluster.has_networks and not cluster.machine:
        ports = (cluster.effective_ports[listener] for listener in INGRESS_LISTENERS.values())
        addresses += [f"{cluster.edge_ip}:{port}@{host_interface_name(cluster)}" for port in ports]
    if not cluster.is_rootless:
        addresses += [f"{published.ip}:{published.port}" for published in cluster.published_ingress_ports]
    return addresses
