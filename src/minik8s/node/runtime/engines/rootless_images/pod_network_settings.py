"""Reads from a sandbox's configuration what the relay of its network (pod_network.py) needs. Pure."""

from collections.abc import Sequence
from pathlib import Path

import msgspec

from minik8s.node.runtime.engines.rootless_images.bundle import cluster_dns_config
from minik8s.node.runtime.engines.rootless_images.pod_policy import PodPolicy
from minik8s.wire.cri.api_pb2 import PodSandboxConfig

_LOCALHOST = "127.0.0.1"
_NODE_IP_ANNOTATION = "minik8s.io/node-ip"  # from our kubelet, for pods with hostNetwork


class PodNetworkSettings(msgspec.Struct, frozen=True):
    """The address of a pod on this machine, its DNS servers, and its NetworkPolicies."""

    ip: str = _LOCALHOST
    nameservers: Sequence[str] = ()  # empty: those of this machine
    policy: PodPolicy = PodPolicy()
    is_node_ip: bool = False
    """With hostNetwork, the pod's ports open at its node's address, and it reaches the node's other ports there.

    Its localhost stays its own, as that of the machine has the user's servers.
    """

    @property
    def own_ip(self) -> str:
        """The address whose connections stay within the pod's network."""
        return _LOCALHOST if self.is_node_ip else self.ip


def pod_network_settings(ip: str, config: PodSandboxConfig, policy_table: Path | None) -> PodNetworkSettings:
    """Returns the settings of a sandbox. `ip` is "" with hostNetwork."""
    node_ip = "" if ip else config.annotations.get(_NODE_IP_ANNOTATION, "")
    dns = cluster_dns_config(config)
    return PodNetworkSettings(
        ip=ip or node_ip or _LOCALHOST,
        nameservers=tuple((dns and dns.servers) or config.dns_config.servers),
        policy=PodPolicy(policy_table, config.metadata.uid),
        is_node_ip=bool(node_ip) and not node_ip.startswith("127.0."),
    )
