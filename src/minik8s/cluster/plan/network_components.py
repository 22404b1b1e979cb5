"""The tasks of network components: proxies for Services, DNS, Ingresses, routes to other machines, and egress."""

from pathlib import Path

from minik8s.cluster.plan import nodes
from minik8s.cluster.plan.network import egress_link_cidr, ingress_source_addresses
from minik8s.cluster.plan.shared_flags import SharedFlagBuilder
from minik8s.cluster.plan.tasks import CRYPTOGRAPHY, STAGE_CLIENT, STAGE_RUNTIME, Flags, build_task
from minik8s.cluster.processes.namespaces import OUTSIDE
from minik8s.cluster.processes.supervisor_state import SupervisedTask


def egress_socket_path(directory: Path) -> Path:
    """Return the path of the socket through which a rootless cluster gets sockets of this machine."""
    return directory / "run/gate.sock"


def host_proxy_task(site: SharedFlagBuilder) -> SupervisedTask:
    """Return the task of the proxy that makes Services reachable from this machine, or its node ports from others."""
    flags = site.api_client_flags(site.certificates.component_identity("proxy")) | {
        "health-port": site.listener_port("proxy/health")
    }
    if site.cluster.machine:
        flags |= {"proxy-mode": "nftables", "hostname-override": site.cluster.machine}
        flags |= {"cluster-cidr": site.cluster.pod_cidr} | nodes.BETWEEN_MACHINES
    elif site.cluster.advertise_address:
        flags |= {"nodeport-address": site.cluster.advertise_address, "nodeports-for": site.cluster.node_cidrs}
    if site.cluster.is_rootless:
        flags |= {"gate": egress_socket_path(site.directory)}
        flags |= {"forward": ",".join(f"{here}={there}" for here, there in site.cluster.forwards().items())}
    if site.cluster.engine == "process":
        flags |= {"check-listeners": "true"}
    return build_task("proxy", "proxy", flags, stage=STAGE_CLIENT, imports=["minik8s.node.proxy"])


def egress_task(site: SharedFlagBuilder) -> SupervisedTask:
    """Return the task that forwards connections out of a rootless cluster."""
    flags: Flags = {"gate": egress_socket_path(site.directory), "port": site.listener_port("egress")}
    flags |= {"link-cidr": egress_link_cidr(site.cluster), "health-port": site.listener_port("egress/health")}
    return build_task("egress", "egress", flags, stage=STAGE_RUNTIME, imports=["minik8s.node.proxy"], network=OUTSIDE)


def routes_task(site: SharedFlagBuilder) -> SupervisedTask:
    """Return the task that creates routes to pods on other machines."""
    cluster = site.cluster
    flags = site.api_client_flags(site.certificates.component_identity("proxy")) | {"cluster-cidr": cluster.pod_cidr}
    flags |= {"network": cluster.cidr, "node-ip": cluster.advertise_address}
    if cluster.gateway:
        flags["gateway"] = cluster.gateway
    flags |= {"health-port": site.listener_port("routes/health")}
    return build_task("routes", "routes", flags, stage=STAGE_CLIENT, imports=["minik8s.node.routes"])


def dns_task(site: SharedFlagBuilder) -> SupervisedTask:
    """Return the task of the DNS server for Services and pods."""
    flags = site.api_client_flags(site.certificates.component_identity("dns"))
    flags |= {"bind-address": site.cluster.host_ip}
    flags |= {"port": site.listener_port("dns"), "health-port": site.listener_port("dns/health")}
    return build_task("dns", "dns", flags, stage=STAGE_CLIENT, imports=["minik8s.node.dns"])


def ingress_task(site: SharedFlagBuilder) -> SupervisedTask:
    """Return the task of the ingress controller."""
    flags = site.api_client_flags(site.certificates.component_identity("ingress"))
    flags |= {
        "bind-address": site.cluster.ingress_ip,
        "http-port": site.listener_port("ingress"),
        "https-port": site.listener_port("ingress/https"),
        "health-port": site.listener_port("ingress/health"),
        "gateway-cidr": site.cluster.gateway_cidr,
    }
    if site.cluster.is_rootless:
        flags["gate"] = egress_socket_path(site.directory)
    if site.cluster.has_networks and not site.cluster.machine:
        pairs = zip(site.cluster.pod_cidrs.split(","), ingress_source_addresses(site.cluster), strict=True)
        flags["source-addresses"] = ",".join(map("=".join, pairs))
    flags |= site.leader_election_flags("ingress") if site.cluster.advertise_address else {"leader-elect": "false"}
    return build_task(
        "ingress", "ingress", flags, stage=STAGE_CLIENT, imports=["minik8s.node.ingress.ingress", CRYPTOGRAPHY]
    )
