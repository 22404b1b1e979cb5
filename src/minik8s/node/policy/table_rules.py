"""Fills the table for relays (policy_table.py) with the rules that nft_changes.py gives to the kernel. Pure."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence

from msgspec.structs import replace

from minik8s.api.core_v1 import Pod
from minik8s.api.ip_blocks import with_loopback_pods
from minik8s.api.meta_v1 import key_of
from minik8s.api.networking_v1 import NetworkPolicy, NetworkPolicyPeer
from minik8s.node.policy.allowed_traffic import Labels, named_port_numbers, pod_addresses, static_pod_uid
from minik8s.node.policy.built_in_services import BuiltInServices
from minik8s.node.policy.pod_sets import PodSet
from minik8s.node.policy.policy_rules import AcceptRule, directions_of, pod_selector_of
from minik8s.node.policy_table import Address, PolicyTable, TablePod, TableRule


def build_policy_table(
    policies: Collection[NetworkPolicy],
    pods: Collection[Pod],
    namespaces: Mapping[str, Labels],
    built_in: BuiltInServices,
) -> PolicyTable:
    """Returns the table without the endpoints of Services."""
    selection = _PodSelection(pods, namespaces)
    rules = {}
    isolating: dict[tuple[str, str], list[str]] = defaultdict(list)  # by the pod's uid and the direction
    for policy in policies:
        selected = list(selection.members(PodSet(policy.metadata.namespace, pod_selector_of(policy))))
        for direction in directions_of(policy) if selected else ():
            key = f"{direction} {key_of(policy)}"
            rules[key] = tuple(map(selection.resolve, built_in.all_rules(policy, direction)))
            for pod in selected:
                isolating[pod.metadata.uid, direction].append(key)

    table_pods = {}
    uids = {}
    # Anybody can give a pod the annotation of a mirror, and must not replace another pod's entry by that.
    for pod in sorted(pods, key=lambda pod: not static_pod_uid(pod)):
        uid = pod.metadata.uid
        entry = TablePod(
            node_ip=(pod.status and pod.status.hostIP) or "",
            ingress=tuple(isolating[uid, "Ingress"]),
            egress=tuple(isolating[uid, "Egress"]),
        )
        runtime_uid = static_pod_uid(pod) or uid
        table_pods[uid] = table_pods[runtime_uid] = entry
        uids.update(dict.fromkeys(pod_addresses(pod), uid))
    return PolicyTable(rules=rules, pods=table_pods, uids=uids)


def for_loopback_pods(policy: NetworkPolicy) -> NetworkPolicy:
    """Returns the policy with ipBlocks that except pods on loopback wherever they except the usual pods."""
    ingress = [replace(rule, from_=_excepting_loopback(rule.from_ or ())) for rule in policy.spec.ingress or ()]
    egress = [replace(rule, to=_excepting_loopback(rule.to or ())) for rule in policy.spec.egress or ()]
    return replace(policy, spec=replace(policy.spec, ingress=ingress, egress=egress))


def _excepting_loopback(peers: Sequence[NetworkPolicyPeer]) -> list[NetworkPolicyPeer]:
    return [
        replace(peer, ipBlock=replace(block, except_=with_loopback_pods(block.except_ or ())))
        if (block := peer.ipBlock)
        else peer
        for peer in peers
    ]


class _PodSelection:
    """Finds the pods of sets. Policies neither select nor isolate a pod with hostNetwork."""

    def __init__(self, pods: Collection[Pod], namespaces: Mapping[str, Labels]) -> None:
        self._namespaces = namespaces
        self._pods: dict[str, list[Pod]] = defaultdict(list)
        for pod in pods:
            if not pod.spec.hostNetwork:
                self._pods[pod.metadata.namespace].append(pod)

    def members(self, pod_set: PodSet) -> Iterator[Pod]:
        for namespace, pods in self._pods.items():
            if pod_set.has_namespace(namespace, self._namespaces.get(namespace, {})):
                yield from (pod for pod in pods if pod_set.pods.matches(pod.metadata.labels or {}))

    def resolve(self, rule: AcceptRule) -> TableRule:
        peers, ports = rule.peers, rule.ports
        return TableRule(
            pod_ips=frozenset(self._addresses(peers)) if isinstance(peers, PodSet) else None,
            networks=None if isinstance(peers, PodSet) else peers,
            protocol=rule.protocol,
            ports=None if isinstance(ports, PodSet) else ports,
            servers=frozenset(self._servers(ports)) if isinstance(ports, PodSet) else None,
            service=rule.service,
        )

    def _addresses(self, pod_set: PodSet) -> Iterator[str]:
        for pod in self.members(pod_set):
            yield from pod_addresses(pod)

    def _servers(self, pod_set: PodSet) -> Iterator[Address]:
        for pod in self.members(pod_set):
            for port in named_port_numbers(pod, pod_set.port_name, pod_set.protocol):
                yield from ((ip, port) for ip in pod_addresses(pod))
