"""PodTopologySpread: spreads similar pods over zones, nodes or any other topology domains.

A constraint counts the pods that it selects in each domain. `DoNotSchedule` excludes nodes whose domain would exceed
the lowest count by more than maxSkew. `ScheduleAnyway` prefers nodes whose domain has few. Pods without constraints
that have a controller or a Service are spread by upstream's default constraints.
"""

import math
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import msgspec

from minik8s.api.core_v1 import TopologySpreadConstraint
from minik8s.api.nodes.node_selectors import pod_matches_node
from minik8s.api.syntax.selectors import ParsedLabelSelector, from_label_selector
from minik8s.control.scheduler.affinity import merge_match_label_keys
from minik8s.control.scheduler.config.plugin_args import PodTopologySpreadArgs
from minik8s.control.scheduler.node_value_cache import cached_node_values
from minik8s.control.scheduler.plugins import tainttoleration
from minik8s.control.scheduler.pod_counts import Hosts
from minik8s.control.scheduler.pod_info import HERE, PodInfo
from minik8s.control.scheduler.scheduling_cycle import Filter, PreemptionResolvableReasons
from minik8s.control.scheduler.snapshot import NodeInfo, Snapshot
from minik8s.control.scheduler.topology_domain_counts import PodCountsByDomain

NAME = "PodTopologySpread"

_SKEW = PreemptionResolvableReasons(("node(s) didn't match pod topology spread constraints",))
_NO_LABEL = ("node(s) didn't match pod topology spread constraints (missing required label)",)
_HOSTNAME = "kubernetes.io/hostname"

_NodeDomains = tuple[Any, ...]
"""The domain of a node for each constraint: its label value, or None if it lacks the label.

For the host name, the node's number of similar pods stands for its domain. So thousands of nodes have only a few
different tuples, and each of those is scored once.
"""


class Constraint(msgspec.Struct, frozen=True):
    """A TopologySpreadConstraint of a pod, with its defaults filled in."""

    topology_key: str
    max_skew: int
    selector: ParsedLabelSelector | None = None  # None: matches no pod
    min_domains: int = 1
    honors_affinity: bool = True  # ignores nodes that the pod's node affinity excludes
    honors_taints: bool = False

    def may_exclude_nodes(self, info: PodInfo) -> bool:
        """Whether some nodes with the topology label may not count."""
        return self.honors_taints or (self.honors_affinity and info.asks_for_nodes)

    def includes_node(self, info: PodInfo, node: NodeInfo) -> bool:
        """Whether a node with the topology label counts."""
        if self.honors_affinity and not (node.node and pod_matches_node(info.pod.spec, node.node)):
            return False
        return not (self.honors_taints and tainttoleration.filter_node(info, node))


class DefaultConstraints(msgspec.Struct, frozen=True):
    """The topology spread constraints for pods that have none."""

    required: tuple[Constraint, ...] = ()
    preferred: tuple[Constraint, ...] = (Constraint(_HOSTNAME, 3), Constraint("topology.kubernetes.io/zone", 5))
    spans_all: bool = True  # As upstream's defaults, also counts nodes without a zone.


SYSTEM = DefaultConstraints()


class _ConstraintPodSelector(msgspec.Struct, frozen=True):
    """The pods that a constraint counts: those of a controller, or those that a selector matches in a namespace.

    Pods that are being deleted do not count. As upstream, an empty selector matches no pod.
    """

    owner: str = ""
    namespace: str = ""
    selector: ParsedLabelSelector | None = None

    def selects_pod(self, info: PodInfo) -> bool:
        """Whether a pod counts."""
        if self.owner:
            return info.owner == self.owner and info.presence == HERE
        return info.namespace == self.namespace and self._matches_labels(info.presence, info.labels)

    def count_nominated(self, node: NodeInfo) -> int:
        """Returns how many of the pods that are nominated for a node will count once they are bound."""
        return sum(self.selects_pod(msgspec.structs.replace(info, presence=HERE)) for info in node.nominated.values())

    def counts_by_node(self, snapshot: Snapshot) -> Hosts:
        """Returns the number of these pods by node."""
        if self.owner:
            return snapshot.pod_counts.siblings.get(self.owner, {})
        return snapshot.domains.get(
            self, lambda: PodCountsByDomain(self.selects_pod, _node_name, self._count_by_node(snapshot))
        )

    def _count_by_node(self, snapshot: Snapshot) -> Hosts:
        hosts: Hosts = {}
        for group in snapshot.pod_counts.groups_in_namespaces([self.namespace]):
            if self._matches_labels(group.presence, group.labels):
                for name, count in group.hosts.items():
                    hosts[name] = hosts.get(name, 0) + count
        return hosts

    def _matches_labels(self, presence: str, labels: Mapping[str, str]) -> bool:
        return presence == HERE and self.selector is not None and bool(self.selector) and self.selector.matches(labels)


class _AppliedConstraint(NamedTuple):
    """A constraint of the pod that is being scheduled, and the pods that it counts."""

    constraint: Constraint
    similar: _ConstraintPodSelector


def default_constraints_of(args: PodTopologySpreadArgs) -> DefaultConstraints:
    """Returns the default constraints of a profile."""
    if args.defaultingType == "System":
        return SYSTEM
    by_action: dict[str, list[Constraint]] = {"DoNotSchedule": [], "ScheduleAnyway": []}
    for constraint in args.defaultConstraints:
        by_action[constraint.whenUnsatisfiable].append(
            Constraint(
                topology_key=constraint.topologyKey,
                max_skew=constraint.maxSkew,
                min_domains=constraint.minDomains or 1,
                honors_affinity=constraint.nodeAffinityPolicy != "Ignore",
                honors_taints=constraint.nodeTaintsPolicy == "Honor",
            )
        )
    return DefaultConstraints(tuple(by_action["DoNotSchedule"]), tuple(by_action["ScheduleAnyway"]), spans_all=False)


def prepare_filter(info: PodInfo, snapshot: Snapshot, defaults: DefaultConstraints = SYSTEM) -> Filter | None:
    """Creates the filter for one pod; None if it has no constraint with DoNotSchedule."""
    applied = _applied_constraints(info, snapshot, "DoNotSchedule", defaults.required)
    if not applied:
        return None

    keys = tuple(constraint.topology_key for constraint, _ in applied)
    rules = []
    for constraint, similar in applied:
        counts = _count_pods_by_domain(constraint, info, snapshot, similar, keys, with_empty=True)
        own_count = 1 if _counts_own_pod(constraint, info) else 0
        rules.append((constraint, similar, counts, _global_minimum(constraint, counts), own_count))

    def filter_node(info: PodInfo, node: NodeInfo) -> Sequence[str]:
        for constraint, similar, counts, minimum, own_count in rules:
            domain = node.labels.get(constraint.topology_key)
            if domain is None:
                return _NO_LABEL
            count = counts.get(domain, 0)
            lowest = minimum
            if node.nominated:  # As upstream, they count only when their own node is judged.
                count += similar.count_nominated(node)
                lowest = _global_minimum(constraint, counts | {domain: count})
            if count + own_count - lowest > constraint.max_skew:
                return _SKEW
        return ()

    return filter_node


def score_nodes(
    info: PodInfo, snapshot: Snapshot, nodes: Sequence[NodeInfo], defaults: DefaultConstraints = SYSTEM
) -> Sequence[int] | None:
    """Returns higher scores for nodes with fewer similar pods in their domain; None if the pod is not spread."""
    node_domains, weighted_counts = _weighted_domain_counts(info, snapshot, nodes, defaults)
    known_counts = [count for count in weighted_counts.values() if count is not None]
    if not known_counts:
        return None

    lowest = min(known_counts)
    highest = max(known_counts)
    scores = {}
    for domains, count in weighted_counts.items():
        if count is None:
            scores[domains] = 0
        else:
            scores[domains] = 100 * (highest + lowest - count) // highest if highest else 100
    return list(map(scores.__getitem__, node_domains))


def _weighted_domain_counts(
    info: PodInfo, snapshot: Snapshot, nodes: Sequence[NodeInfo], defaults: DefaultConstraints
) -> tuple[list[_NodeDomains], dict[_NodeDomains, int | None]]:
    """Returns the domains of each node, and the weighted number of similar pods for each different tuple of them.

    The number is None for nodes that are not scored. Both results are empty if no constraint applies.
    """
    applied = _applied_constraints(info, snapshot, "ScheduleAnyway", defaults.preferred)
    if not applied:
        return [], {}
    needs_all_labels = _has_constraints(info) or not defaults.spans_all
    required_keys = tuple(constraint.topology_key for constraint, _ in applied) if needs_all_labels else ()

    node_domains = _domains_of_nodes(applied, snapshot, nodes)
    weighted_counts: dict[_NodeDomains, int | None] = dict.fromkeys(node_domains)
    # Only the tuples that are scored get a sum.
    sums = {domains: 0.0 for domains in weighted_counts if not (needs_all_labels and None in domains)}
    scored_node_count = len(node_domains)
    if len(sums) < len(weighted_counts):
        scored_node_count = sum(map(sums.__contains__, node_domains))

    for index, (constraint, similar) in enumerate(applied):
        if constraint.topology_key == _HOSTNAME:  # Each node is a domain of its own, whatever its affinity and taints.
            domain_count = scored_node_count
            counts = None
        else:
            domain_count = len({domains[index] for domains in sums})
            counts = _count_pods_by_domain(constraint, info, snapshot, similar, required_keys, with_empty=False)

        # As upstream: the weight keeps a few large domains from outweighing many small ones.
        weight = math.log(domain_count + 2)
        for domains in sums:
            if (domain := domains[index]) is not None:
                # For the host name, the domain is the number of pods itself: see `_NodeDomains`.
                pod_count = domain if counts is None else counts.get(domain, 0)
                sums[domains] += pod_count * weight + (constraint.max_skew - 1)

    rounded_sums = {domains: int(total + 0.5) for domains, total in sums.items()}  # half up, unlike `round`
    return node_domains, weighted_counts | rounded_sums


def _domains_of_nodes(
    applied: Sequence[_AppliedConstraint], snapshot: Snapshot, nodes: Sequence[NodeInfo]
) -> list[_NodeDomains]:
    keys_and_counts = [
        (constraint.topology_key, similar.counts_by_node(snapshot) if constraint.topology_key == _HOSTNAME else None)
        for constraint, similar in applied
    ]

    def domains_of(node: NodeInfo) -> _NodeDomains:
        return tuple(
            counts.get(node.name, 0) if counts is not None and key in node.labels else node.labels.get(key)
            for key, counts in keys_and_counts
        )

    return cached_node_values(nodes, tuple(applied), domains_of)


def _applied_constraints(
    info: PodInfo, snapshot: Snapshot, when_unsatisfiable: str, defaults: Sequence[Constraint]
) -> list[_AppliedConstraint]:
    """Returns the pod's constraints of one type, or the default ones if it has none at all."""
    if _has_constraints(info):
        constraints = _parse_constraints(info, when_unsatisfiable)
        return [_AppliedConstraint(constraint, _selected_pods(constraint, info)) for constraint in constraints]
    siblings = _sibling_pods(info, snapshot) if defaults else None
    if siblings is None:
        return []
    return [_AppliedConstraint(constraint, siblings) for constraint in defaults]


def _counts_own_pod(constraint: Constraint, info: PodInfo) -> bool:
    """Whether the pod that is being scheduled will count for a constraint. For default ones, it always does."""
    if not _has_constraints(info):
        return True
    return constraint.selector is not None and constraint.selector.matches(info.labels)


def _global_minimum(constraint: Constraint, counts: Mapping[str, int]) -> int:
    """Returns the lowest count of a domain; 0 if there are fewer domains than minDomains."""
    return min(counts.values()) if len(counts) >= constraint.min_domains else 0


def _has_constraints(info: PodInfo) -> bool:
    return bool(info.pod.spec.topologySpreadConstraints)


def _sibling_pods(info: PodInfo, snapshot: Snapshot) -> _ConstraintPodSelector | None:
    """Returns the pods of the same controller, or those that match the selectors of all Services of this pod.

    None if the pod has neither.
    """
    if info.owner:
        return _ConstraintPodSelector(owner=info.owner)
    labels: dict[str, str] = {}
    for selector in snapshot.services.get(info.namespace, {}).values():
        if selector.items() <= info.labels.items():
            labels |= selector
    if not labels:
        return None
    return _ConstraintPodSelector(namespace=info.namespace, selector=from_label_selector({"matchLabels": labels}))


def _parse_constraints(info: PodInfo, when_unsatisfiable: str) -> list[Constraint]:
    constraints = info.pod.spec.topologySpreadConstraints or ()
    return [
        _parse_constraint(info, constraint)
        for constraint in constraints
        if constraint.whenUnsatisfiable == when_unsatisfiable
    ]


def _parse_constraint(info: PodInfo, constraint: TopologySpreadConstraint) -> Constraint:
    return Constraint(
        topology_key=constraint.topologyKey,
        max_skew=constraint.maxSkew,
        selector=merge_match_label_keys(constraint.labelSelector, info.labels, constraint.matchLabelKeys),
        min_domains=constraint.minDomains or 1,
        honors_affinity=constraint.nodeAffinityPolicy != "Ignore",
        honors_taints=constraint.nodeTaintsPolicy == "Honor",
    )


def _selected_pods(constraint: Constraint, info: PodInfo) -> _ConstraintPodSelector:
    return _ConstraintPodSelector(namespace=info.namespace, selector=constraint.selector)


def _count_pods_by_domain(
    constraint: Constraint,
    info: PodInfo,
    snapshot: Snapshot,
    similar: _ConstraintPodSelector,
    keys: tuple[str, ...],
    *,
    with_empty: bool,
) -> dict[str, int]:
    """Returns the number of similar pods by label value, on the nodes that have all `keys`.

    `with_empty`: all domains without pods are included.
    """
    key = constraint.topology_key
    may_exclude_nodes = constraint.may_exclude_nodes(info)

    def domain(node: NodeInfo) -> str | None:
        labels = node.labels
        if key not in labels or (keys and not all(map(labels.__contains__, keys))):
            return None
        return None if may_exclude_nodes and not constraint.includes_node(info, node) else labels[key]

    def count() -> PodCountsByDomain[NodeInfo]:
        counts: dict[str, int] = {}
        hosts = similar.counts_by_node(snapshot)
        nodes = snapshot.nodes() if with_empty else [snapshot.node(name) for name in hosts if hosts[name]]
        for node in nodes:
            if (value := domain(node)) is not None:
                counts[value] = counts.get(value, 0) + hosts.get(node.name, 0)
        return PodCountsByDomain(similar.selects_pod, domain, counts)

    shape = info.shape() if may_exclude_nodes else None  # Otherwise all pods see the same counts.
    return snapshot.domains.get((similar, constraint, keys, shape, with_empty), count)


def _node_name(node: NodeInfo) -> str:
    return node.name
