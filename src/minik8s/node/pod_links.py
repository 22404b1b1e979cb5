"""What the container runtime and the network policy agent agree on, so that policies apply from a pod's first packet.

The runtime puts the node's end of a pod's link into a device group that follows from the pod's uid. The agent knows the
uid as soon as the pod is bound to the node, long before the API has its address, and no later pod has the same one.
"""

import hashlib

POD_GROUP_BIT = 1 << 30
"""Set in the group of each pod's link. Groups that people choose are small numbers."""

POLICY_TABLE = "network-policies"
POLICY_CHAIN = "egress"
"""The chain exists once the agent has loaded its rules."""

POLICIES_FILE = "has-network-policies"
"""Is in the directory of the CNI configuration while the cluster has policies. Unlike rules, it outlasts a reboot."""


def pod_link_group(uid: str) -> int:
    """Returns the device group of a pod's link."""
    return POD_GROUP_BIT | int.from_bytes(hashlib.sha256(uid.encode()).digest()[:4], "big") % POD_GROUP_BIT


def flow_deletion_commands(address: str) -> list[tuple[str, ...]]:
    """Returns the commands after which the next pod with an address inherits no connection, from it or to it."""
    family = "ipv6" if ":" in address else "ipv4"
    return [("conntrack", "-D", "-f", family, end, address) for end in ("--orig-src", "--reply-src")]
