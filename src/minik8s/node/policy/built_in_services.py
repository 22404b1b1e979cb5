"""Lets egress rules see the DNS server and the API server where a cluster of kubeadm has them. Pure.

Both are processes of the machine, and listen on any free port. But policies are written for a pod of CoreDNS at the
port 53, and for an API server at the port 6443 of its machine. So a rule that would admit one of those also accepts the
connections that were opened to its Service. It opens nothing else on that machine.
"""

from collections.abc import Iterator
from ipaddress import ip_network

import msgspec

from minik8s.api.cluster_dns import DNS_NAMESPACE, DNS_POD_LABELS, DNS_PORTS
from minik8s.api.networking_v1 import NetworkPolicy, NetworkPolicyEgressRule
from minik8s.node.policy.allowed_traffic import Labels
from minik8s.node.policy.peers import ImaginaryPod, contains_address, selects_pod
from minik8s.node.policy.policy_rules import AcceptRule, accept_rules, block_networks

_API_SERVICE_PORT = 443
_USUAL_API_PORT = 6443


class BuiltInServices(msgspec.Struct, frozen=True, kw_only=True):
    """The Services `kube-dns` and `kubernetes`. For one without an address, policies see only its real endpoints."""

    dns_ip: str = ""
    api_ip: str = ""
    pod_cidr: str = ""  # where an ipBlock finds the DNS server; "": at its real address
    dns_namespace_labels: Labels = {}

    def all_rules(self, policy: NetworkPolicy, direction: str, node: str = "") -> list[AcceptRule]:
        """Returns all that a policy accepts in one direction, for the pods of a node, or of all nodes."""
        rules = list(accept_rules(policy, direction, node))
        return [*rules, *self.egress_rules(policy)] if direction == "Egress" else rules

    def egress_rules(self, policy: NetworkPolicy) -> Iterator[AcceptRule]:
        """Yields the rules that accept the connections to these Services which a policy allows."""
        for rule in policy.spec.egress or ():
            if self.dns_ip:
                yield from self._dns_rules(rule, policy.metadata.namespace)
            if self.api_ip:
                yield from self._api_rules(rule)

    def _dns_rules(self, rule: NetworkPolicyEgressRule, policy_namespace: str) -> Iterator[AcceptRule]:
        ports = [port for port in DNS_PORTS if _admits_port(rule, port.protocol, port.number, name=port.name)]
        for port in ports:
            service = (self.dns_ip, port.number)
            if self._admits_dns_pod(rule, policy_namespace):
                yield AcceptRule(peers=None, protocol=port.protocol, service=service)
            elif not self.pod_cidr:
                for networks in block_networks(rule.to or ()):
                    yield AcceptRule(peers=networks, protocol=port.protocol, service=service)

    def _admits_dns_pod(self, rule: NetworkPolicyEgressRule, policy_namespace: str) -> bool:
        if not rule.to:
            return True
        pod = ImaginaryPod(namespace=DNS_NAMESPACE, namespace_labels=self.dns_namespace_labels, labels=DNS_POD_LABELS)
        if any(selects_pod(peer, pod, policy_namespace=policy_namespace) for peer in rule.to):
            return True
        if not self.pod_cidr:
            return False
        # No real pod has this address, so a block for one pod neither admits nor excepts the DNS server.
        pod_ip = str(ip_network(self.pod_cidr).network_address)
        return any(contains_address(peer, pod_ip) for peer in rule.to)

    def _api_rules(self, rule: NetworkPolicyEgressRule) -> Iterator[AcceptRule]:
        """An API server is on its machine's network in other clusters, too. So no selector matches it."""
        if not _admits_port(rule, "TCP", _USUAL_API_PORT):
            return
        service = (self.api_ip, _API_SERVICE_PORT)
        if not rule.to:
            yield AcceptRule(peers=None, protocol="TCP", service=service)
        for networks in block_networks(rule.to or ()):
            yield AcceptRule(peers=networks, protocol="TCP", service=service)


def _admits_port(rule: NetworkPolicyEgressRule, protocol: str, number: int, *, name: str = "") -> bool:
    if not rule.ports:
        return True
    for allowed in rule.ports:
        if (allowed.protocol or "TCP") != protocol:
            continue
        if allowed.port in (None, number, name):
            return True
        if isinstance(allowed.port, int) and allowed.port <= number <= (allowed.endPort or 0):
            return True
    return False
