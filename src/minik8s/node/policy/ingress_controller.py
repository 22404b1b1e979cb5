"""Lets the ingress rules of policies select the ingress controller, which runs in no pod. Pure.

Egress rules never select it: its address would lead a pod to all programs of the controller's machine.
"""

from collections.abc import Mapping
from ipaddress import ip_address, ip_network

from msgspec.structs import replace

from minik8s.api.ingress_controller import PEER_LABELS, PEER_NAMESPACE
from minik8s.api.networking_v1 import IPBlock, NetworkPolicy, NetworkPolicyPeer
from minik8s.api.syntax.selectors import from_label_selector
from minik8s.node.policy.allowed_traffic import Labels, subtract_networks


def with_ingress_controller(
    policy: NetworkPolicy, addresses: Mapping[str, str], namespace_labels: Labels
) -> NetworkPolicy:
    """Returns the policy with an ipBlock for the controller in each ingress rule that selects it, or its machine.

    `addresses` are the controller's, each with that of its machine. `namespace_labels` are those of PEER_NAMESPACE.
    """
    rules = []
    for rule in policy.spec.ingress or ():
        peers = list(rule.from_ or ())
        is_selected = any(_selects(peer, policy.metadata.namespace, namespace_labels) for peer in peers)
        for own, machine in addresses.items():
            if is_selected or any(_has_address(peer, machine) for peer in peers):
                peers.append(NetworkPolicyPeer(ipBlock=IPBlock(cidr=str(ip_network(own)))))
        rules.append(replace(rule, from_=peers))
    return replace(policy, spec=replace(policy.spec, ingress=rules))


def _selects(peer: NetworkPolicyPeer, policy_namespace: str, namespace_labels: Labels) -> bool:
    if peer.ipBlock:
        return False
    namespaces = from_label_selector(peer.namespaceSelector)
    pods = from_label_selector(peer.podSelector)
    has_namespace = policy_namespace == PEER_NAMESPACE if namespaces is None else namespaces.matches(namespace_labels)
    return has_namespace and (pods is None or pods.matches(PEER_LABELS))


def _has_address(peer: NetworkPolicyPeer, ip: str) -> bool:
    networks = subtract_networks(peer.ipBlock.cidr, peer.ipBlock.except_ or ()) if peer.ipBlock else []
    return any(ip_address(ip) in network for network in networks)
