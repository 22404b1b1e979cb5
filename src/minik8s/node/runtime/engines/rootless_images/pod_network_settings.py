"""Reads from a sandbox's configuration what its network and that network's relay (pod_network.py) need. Pure."""

from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec

from minik8s.kit.rootless.privileged_port_mapping import reachable_port
from minik8s.node.runtime.engines.oci.namespaces import sysctl_path
from minik8s.node.runtime.engines.rootless_images.bundle import cluster_dns_config
from minik8s.node.runtime.engines.rootless_images.pod_policy import PodPolicy
from minik8s.node.runtime.errors import unimplemented
from minik8s.wire.cri.api_pb2 import PodSandboxConfig, PortMapping, Protocol

_LOCALHOST = "127.0.0.1"
_NODE_IP_ANNOTATION = "minik8s.io/node-ip"  # from our kubelet, for pods with hostNetwork or a hostPort
_ANY_IP = ("", "0.0.0.0")  # noqa: S104 (It stands for the node's address, and is never bound.)
_OWN_NAMESPACES = ("net", "ipc")

Address = tuple[str, int]


class PodNetworkSettings(msgspec.Struct, frozen=True):
    """The address of a pod on this machine, its DNS servers, and its NetworkPolicies."""

    ip: str = _LOCALHOST
    nameservers: Sequence[str] = ()  # empty: those of this machine
    policy: PodPolicy = PodPolicy()
    sysctls: Mapping[str, str] = {}
    host_ports: Sequence[PortMapping] = ()
    host_port_ip: str = _LOCALHOST  # the node's address
    is_node_ip: bool = False
    """With hostNetwork, the pod's ports open at its node's address, and it reaches the node's other ports there.

    Its localhost stays its own, as that of the machine has the user's servers.
    """

    @property
    def own_ip(self) -> str:
        """The address whose connections stay within the pod's network."""
        return _LOCALHOST if self.is_node_ip else self.ip

    def machine_addresses(self, ports: set[int], protocol: str) -> dict[Address, int]:
        """Returns the addresses of this machine that lead to open ports of the pod, each with its port."""
        addresses = {(self.ip, port): port for port in ports}
        for mapping in self.host_ports:
            if mapping.container_port in ports and Protocol.Name(mapping.protocol) == protocol:
                addresses[self.host_port_ip, mapping.host_port] = mapping.container_port
        return {(ip, reachable_port(ip, outer_port)): port for (ip, outer_port), port in addresses.items()}

    def sysctl_files(self) -> dict[Path, str]:
        """Returns the values by file. Raises CriCallError for a sysctl that would affect more than the pod."""
        return {sysctl_path(name, _OWN_NAMESPACES): value for name, value in self.sysctls.items()}


def pod_network_settings(ip: str, config: PodSandboxConfig, policy_table: Path | None) -> PodNetworkSettings:
    """Returns the settings of a sandbox. `ip` is "" with hostNetwork."""
    node_ip = "" if ip else config.annotations.get(_NODE_IP_ANNOTATION, "")
    dns = cluster_dns_config(config)
    return PodNetworkSettings(
        ip=ip or node_ip or _LOCALHOST,
        nameservers=tuple((dns and dns.servers) or config.dns_config.servers),
        policy=PodPolicy(policy_table, config.metadata.uid),
        sysctls=dict(config.linux.sysctls),
        host_ports=[mapping for mapping in config.port_mappings if mapping.host_port and ip],
        host_port_ip=config.annotations.get(_NODE_IP_ANNOTATION) or _LOCALHOST,
        is_node_ip=bool(node_ip) and not node_ip.startswith("127.0."),
    )


def check_pod_settings(settings: PodNetworkSettings) -> None:
    """Raises CriCallError if the pod cannot get its sysctls or host ports."""
    settings.sysctl_files()
    for mapping in settings.host_ports:
        if mapping.protocol == Protocol.SCTP or mapping.host_ip not in (*_ANY_IP, settings.host_port_ip):
            raise unimplemented(
                f'the engine "process" can open the hostPort {mapping.host_port} only for TCP or UDP, and at the '
                f"node's address {settings.host_port_ip}. Use `minik8s up --engine oci`"
            )
