"""Converts one NetworkPolicy to the rules of its chains. They refer to pods by the names of sets. Pure."""

from collections.abc import Iterator, Sequence
from ipaddress import collapse_addresses
from typing import Any

import msgspec
from msgspec.structs import replace

from minik8s.api.networking_v1 import NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer
from minik8s.api.syntax.selectors import ParsedLabelSelector, from_label_selector
from minik8s.node.policy.allowed_traffic import subtract_networks
from minik8s.node.policy.pod_sets import PodSet, family_of

ENDS = {"Ingress": ("daddr", "saddr"), "Egress": ("saddr", "daddr")}
"""Direction → the address fields of the pod, and of its peer."""

_ALL = ParsedLabelSelector()
_NETWORKS_PER_RULE = 500  # A rule must fit in one transaction.

_Peers = PodSet | tuple[str, ...] | None
"""Pods, or networks without overlaps. None means any peer."""


class AcceptRule(msgspec.Struct, frozen=True):
    """A rule that accepts connections. None or "" means any."""

    peers: _Peers
    protocol: str = ""
    ports: PodSet | tuple[int, int] | None = None  # the servers with their numbers of a named port; or a range
    service: tuple[str, int] | None = None  # the address and the port to which the client has opened the connection

    def pod_sets(self) -> list[PodSet]:
        """Returns the sets that the rule refers to."""
        return [part for part in (self.peers, self.ports) if isinstance(part, PodSet)]

    def render(self, direction: str, family: str) -> str:
        """Returns the rule for nftables; "" if it accepts nothing in this IP family."""
        conditions = []
        _, peer_field = ENDS[direction]
        peer = f"{family} {peer_field}"
        if isinstance(self.peers, PodSet):
            conditions.append(f"{peer} @{self.peers.name()}")
        elif self.peers is not None:
            if not (networks := [network for network in self.peers if family_of(network) == family]):
                return ""
            conditions.append(f"{peer} {{ {', '.join(networks)} }}")
        if self.protocol:
            conditions.append(f"meta l4proto {self.protocol.lower()}")
        if isinstance(self.ports, PodSet):
            conditions.append(f"{family} daddr . th dport @{self.ports.name()}")
        elif self.ports:
            first, last = self.ports
            conditions.append(f"th dport {first}-{last}" if last > first else f"th dport {first}")
        if self.service:
            service_ip, service_port = self.service
            if family_of(service_ip) != family:
                return ""
            conditions.append(f"ct original {family} daddr {service_ip} ct original proto-dst {service_port}")
        return " ".join([*conditions, "accept"])


def pod_selector_of(policy: NetworkPolicy) -> ParsedLabelSelector:
    """Returns the selector of the pods to which a policy applies."""
    return from_label_selector(policy.spec.podSelector) or _ALL


def directions_of(policy: NetworkPolicy) -> Sequence[str]:
    """Returns the directions that a policy restricts."""
    return [direction for direction in ENDS if direction in (policy.spec.policyTypes or ("Ingress",))]


def accept_rules(policy: NetworkPolicy, direction: str, node: str) -> Iterator[AcceptRule]:
    """Yields the rules of a policy in one direction, for the pods of a node."""
    namespace = policy.metadata.namespace
    is_ingress = direction == "Ingress"
    for rule in (policy.spec.ingress if is_ingress else policy.spec.egress) or ():
        rule_peers = rule.from_ if isinstance(rule, NetworkPolicyIngressRule) else rule.to
        for peers in _peer_groups(namespace, rule_peers or ()):
            if not rule.ports:
                yield AcceptRule(peers)
            for port in rule.ports or ():
                protocol = port.protocol or "TCP"
                if not isinstance(port.port, str):
                    yield AcceptRule(peers, protocol, _port_range(port.port, port.endPort))
                elif is_ingress:  # The named port is one of the policy's own pods.
                    servers = PodSet(namespace, pod_selector_of(policy), node, port_name=port.port, protocol=protocol)
                    yield AcceptRule(peers, protocol, servers)
                elif not isinstance(peers, tuple):  # It is one of the peers. Networks have no names for ports.
                    # This set has the addresses of the peers with their ports, so it also selects the peers.
                    servers = replace(peers or PodSet(_ALL, _ALL), port_name=port.port, protocol=protocol)
                    yield AcceptRule(None, protocol, servers)


def _port_range(first: int | None, last: int | None) -> tuple[int, int] | None:
    """Returns the first and the last port; None for all ports."""
    return (first, max(first, last or 0)) if first else None


def _peer_groups(namespace: str, peers: Sequence[NetworkPolicyPeer]) -> Iterator[_Peers]:
    """Yields a set for each selector, and the networks of all blocks. Without peers it yields None."""
    if not peers:
        yield None
    for peer in peers:
        if not peer.ipBlock:
            namespaces = from_label_selector(peer.namespaceSelector)
            yield PodSet(namespace if namespaces is None else namespaces, from_label_selector(peer.podSelector) or _ALL)
    yield from block_networks(peers)


def block_networks(peers: Sequence[NetworkPolicyPeer]) -> Iterator[tuple[str, ...]]:
    """Yields the networks of the ipBlocks among some peers, in groups that fit into one rule."""
    networks: list[Any] = []
    for peer in peers:
        if peer.ipBlock:
            networks += subtract_networks(peer.ipBlock.cidr, peer.ipBlock.except_ or ())

    texts: list[str] = []
    for version in (4, 6):
        same_version = [network for network in networks if network.version == version]
        texts += [str(network) for network in collapse_addresses(same_version)]
    for start in range(0, len(texts), _NETWORKS_PER_RULE):
        yield tuple(texts[start : start + _NETWORKS_PER_RULE])
