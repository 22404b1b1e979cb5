"""Converts NetworkPolicies to lists of allowed connections, by resolving selectors and named ports to pods. Pure.

It is the second opinion with which test_nft_changes.py compares the agent's tables.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from ipaddress import IPv4Network, IPv6Network, collapse_addresses, ip_network

import msgspec

from minik8s.api.core_v1 import Pod
from minik8s.api.meta_v1 import LabelSelector
from minik8s.api.networking_v1 import NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort
from minik8s.api.syntax.selectors import ParsedLabelSelector, from_label_selector
from minik8s.node.policy.allowed_traffic import Labels, Network, named_port_numbers, pod_addresses, subtract_networks


class AllowedTraffic(msgspec.Struct, frozen=True):
    """A set of allowed connections. None or 0 means any."""

    peers: tuple[str, ...] | None = None  # networks at the other end, without overlaps
    protocol: str = ""
    port: int = 0  # of the server
    end_port: int = 0
    servers: tuple[str, ...] | None = None  # addresses of the servers, if they depend on the name of a port


class PolicyPeerResolver:
    """Finds the pods that a NetworkPolicy selects, and the connections that it allows to and from them.

    It knows the pods with an address, and the labels of namespaces.
    """

    def __init__(self, pods: Collection[Pod], namespaces: Mapping[str, Labels]) -> None:
        self._pods = [pod for pod in pods if pod_addresses(pod)]
        self._by_namespace: dict[str, list[Pod]] = defaultdict(list)
        for pod in self._pods:
            self._by_namespace[pod.metadata.namespace].append(pod)
        self._namespaces = namespaces
        # Selector and namespaces as JSON → pods. Many policies have the same selectors.
        self._matching: dict[bytes, list[Pod]] = {}
        # The peers that `allowed_traffic` has resolved: a namespace or its selector → selectors of pods.
        self._resolved: dict[str | ParsedLabelSelector, set[ParsedLabelSelector]] = defaultdict(set)
        self._namespace_selectors: set[ParsedLabelSelector] = set()
        self._networks: dict[bytes, tuple[list[Pod], tuple[str, ...]]] = {}  # namespace and peers as JSON → result

    def selected_pods(self, policy: NetworkPolicy) -> list[Pod]:
        """The pods to which a policy applies."""
        return self._matching_pods(policy.spec.podSelector, [policy.metadata.namespace])

    def allowed_traffic(self, policy: NetworkPolicy, direction: str) -> Iterator[AllowedTraffic]:
        """Yields the connections that a policy allows in a direction, Ingress or Egress."""
        is_ingress = direction == "Ingress"
        for rule in (policy.spec.ingress if is_ingress else policy.spec.egress) or ():
            peer_rules = rule.from_ if isinstance(rule, NetworkPolicyIngressRule) else rule.to
            pods, networks = self._resolve_peer_addresses(policy.metadata.namespace, peer_rules or ())
            peers = networks if peer_rules else None  # None allows any peer.
            has_named_port = any(isinstance(port.port, str) for port in rule.ports or ())
            if is_ingress:
                servers = self.selected_pods(policy)
            elif peer_rules:
                servers = pods
            else:
                servers = self._pods
                if has_named_port:  # Any pod can have a port of that name.
                    self._record_peer_selectors(ParsedLabelSelector(), ParsedLabelSelector())
            if peers != ():  # A rule whose peers match nothing allows nothing.
                yield from _allowed_traffic_by_port(peers, rule.ports or (), servers)

    def matches_any_resolved_peer(self, pod: Pod) -> bool:
        """Whether a pod, which may be a new one, belongs to the peers of the allowances that were yielded so far."""
        namespace = pod.metadata.namespace
        labels = pod.metadata.labels or {}
        namespace_labels = self._namespaces.get(namespace) or {}
        scopes: list[str | ParsedLabelSelector] = [namespace]
        scopes += [selector for selector in self._namespace_selectors if selector.matches(namespace_labels)]
        return any(selector.matches(labels) for scope in scopes for selector in self._resolved.get(scope, ()))

    def _record_peer_selectors(self, scope: str | ParsedLabelSelector, pods: ParsedLabelSelector) -> None:
        """`scope` is a namespace, or a selector of namespaces."""
        self._resolved[scope].add(pods)
        if not isinstance(scope, str):
            self._namespace_selectors.add(scope)

    def _resolve_peer_addresses(
        self, own_namespace: str, peers: Sequence[NetworkPolicyPeer]
    ) -> tuple[list[Pod], tuple[str, ...]]:
        """Returns the selected pods, and the networks with their addresses."""
        key = msgspec.json.encode((own_namespace, peers))
        if key not in self._networks:
            pods, networks = self._peer_pods_and_networks(own_namespace, peers)
            networks += [ip_network(address) for pod in pods for address in pod_addresses(pod)]
            self._networks[key] = pods, _collapse_networks(networks)
        return self._networks[key]

    def _peer_pods_and_networks(
        self, own_namespace: str, peers: Sequence[NetworkPolicyPeer]
    ) -> tuple[list[Pod], list[Network]]:
        """Returns the selected pods, without duplicates, and the networks."""
        blocks = [peer.ipBlock for peer in peers if peer.ipBlock]
        selectors = [peer for peer in peers if not peer.ipBlock]
        pods = {id(pod): pod for peer in selectors for pod in self._pods_of_peer(peer, own_namespace)}
        networks = [network for block in blocks for network in subtract_networks(block.cidr, block.except_ or ())]
        return list(pods.values()), networks

    def _pods_of_peer(self, peer: NetworkPolicyPeer, own_namespace: str) -> list[Pod]:
        """The pods that a peer of a rule selects."""
        namespaces = from_label_selector(peer.namespaceSelector)
        pods = from_label_selector(peer.podSelector)
        self._record_peer_selectors(own_namespace if namespaces is None else namespaces, pods or ParsedLabelSelector())
        if peer.namespaceSelector is None:
            return self._matching_pods(peer.podSelector, [own_namespace])
        return self._matching_pods(peer.podSelector, self._matching_namespaces(peer.namespaceSelector))

    def _matching_pods(self, selector: LabelSelector | None, namespaces: Sequence[str]) -> list[Pod]:
        """The pods in some namespaces that a selector matches; without one, all."""
        key = msgspec.json.encode((selector, namespaces))
        if (pods := self._matching.get(key)) is None:
            labels = from_label_selector(selector or LabelSelector())
            assert labels is not None
            candidates = (pod for namespace in namespaces for pod in self._by_namespace.get(namespace, ()))
            pods = [pod for pod in candidates if labels.matches(pod.metadata.labels or {})]
            self._matching[key] = pods
        return pods

    def _matching_namespaces(self, selector: LabelSelector) -> list[str]:
        """The namespaces with pods that a selector matches."""
        labels = from_label_selector(selector)
        assert labels is not None
        return [name for name in self._by_namespace if labels.matches(self._namespaces.get(name) or {})]


def pod_ipv4_address(pod: Pod) -> str:
    """Returns the pod's IPv4 address; "" if it has none to which policies apply."""
    return next((address for address in pod_addresses(pod) if ":" not in address), "")


def _collapse_networks(networks: Sequence[Network]) -> tuple[str, ...]:
    """Returns the networks without overlaps, first those of IPv4."""
    ipv4 = collapse_addresses(network for network in networks if isinstance(network, IPv4Network))
    ipv6 = collapse_addresses(network for network in networks if isinstance(network, IPv6Network))
    return (*map(str, ipv4), *map(str, ipv6))


def _allowed_traffic_by_port(
    peers: tuple[str, ...] | None, ports: Sequence[NetworkPolicyPort], servers: Sequence[Pod]
) -> Iterator[AllowedTraffic]:
    if not ports:
        yield AllowedTraffic(peers)
    for port in ports:
        protocol = port.protocol or "TCP"
        if not isinstance(port.port, str):
            yield AllowedTraffic(peers, protocol, port.port or 0, port.endPort or 0)
            continue
        for number, addresses in _resolve_named_port(servers, port.port, protocol).items():
            yield AllowedTraffic(peers, protocol, number, servers=tuple(sorted(addresses)))


def _resolve_named_port(pods: Sequence[Pod], name: str, protocol: str) -> Mapping[int, set[str]]:
    """Returns the port numbers with this name, each with the addresses of its pods."""
    addresses: dict[int, set[str]] = defaultdict(set)
    for pod in pods:
        for number in named_port_numbers(pod, name, protocol):
            addresses[number].update(pod_addresses(pod))
    return addresses
