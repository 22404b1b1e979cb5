"""The tasks of network components: proxies for Services, DNS, Ingresses, routes to other machines, and egress."""

from pathlib import Path

from minik8s.cluster.plan import nodes
from minik8s.cluster.plan.network import link_cidr
from minik8s.cluster.plan.shared_flags import ClusterOnDisk
from minik8s.cluster.plan.tasks import CRYPTOGRAPHY, STAGE_CLIENT, STAGE_RUNTIME, Flags, task
from minik8s.cluster.processes.namespaces import OUTSIDE
from minik8s.cluster.processes.supervisor_state import Task


def gate_path(directory: Path) -> Path:
    """Return the path of the socket through which a rootless cluster gets sockets of this machine."""
    return directory / "run/gate.sock"


def proxy(site: ClusterOnDisk) -> Task:
    """Return the task of the proxy that makes Services reachable from this machine."""
    flags = site.client(site.certificates.user("proxy")) | {"health-port": site.port("proxy/health")}
    if site.cluster.machine:
        flags |= {"proxy-mode": "nftables", "hostname-override": site.cluster.machine}
        flags |= {"cluster-cidr": site.cluster.pod_cidr} | nodes.BETWEEN_MACHINES
    if site.cluster.is_rootless:
        flags |= {"gate": gate_path(site.directory)}
        flags |= {"forward": ",".join(f"{here}={there}" for here, there in site.cluster.forwards().items())}
    return task("proxy", "proxy", flags, stage=STAGE_CLIENT, imports=["minik8s.node.proxy"])


def egress(site: ClusterOnDisk) -> Task:
    """Return the task that forwards connections out of a rootless cluster."""
    flags: Flags = {"gate": gate_path(site.directory), "port": site.port("egress")}
    flags |= {"link-cidr": link_cidr(site.cluster), "health-port": site.port("egress/health")}
    return task("egress", "egress", flags, stage=STAGE_RUNTIME, imports=["minik8s.node.proxy"], network=OUTSIDE)


def routes(site: ClusterOnDisk) -> Task:
    """Return the task that creates routes to pods on other machines."""
    cluster = site.cluster
    flags = site.client(site.certificates.user("proxy")) | {"cluster-cidr": cluster.pod_cidr}
    flags |= {"network": cluster.cidr, "node-ip": cluster.advertise_address}
    if cluster.gateway:
        flags["gateway"] = cluster.gateway
    flags |= {"health-port": site.port("routes/health")}
    return task("routes", "routes", flags, stage=STAGE_CLIENT, imports=["minik8s.node.routes"])


def dns(site: ClusterOnDisk) -> Task:
    """Return the task of the DNS server for Services and pods."""
    flags = site.client(site.certificates.user("dns"))
    flags |= {"bind-address": site.cluster.host_ip}
    flags |= {"port": site.port("dns"), "health-port": site.port("dns/health")}
    return task("dns", "dns", flags, stage=STAGE_CLIENT, imports=["minik8s.node.dns"])


def ingress(site: ClusterOnDisk) -> Task:
    """Return the task of the ingress controller."""
    flags = site.client(site.certificates.user("ingress"))
    flags |= {
        "bind-address": site.cluster.ingress_ip,
        "http-port": site.port("ingress"),
        "https-port": site.port("ingress/https"),
        "health-port": site.port("ingress/health"),
        "gateway-cidr": site.cluster.gateway_cidr,
    }
    if site.cluster.is_rootless:
        flags["gate"] = gate_path(site.directory)
    flags |= site.lease("ingress") if site.cluster.advertise_address else {"leader-elect": "false"}
    return task("ingress", "ingress", flags, stage=STAGE_CLIENT, imports=["minik8s.node.ingress.ingress", CRYPTOGRAPHY])
