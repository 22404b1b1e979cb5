"""The counts from which the plugin PodTopologySpread computes its scores, for each node."""

from collections.abc import Sequence

from minik8s.control.scheduler.plugins.podtopologyspread import SYSTEM, DefaultConstraints, _weighted_domain_counts
from minik8s.control.scheduler.pod_info import PodInfo
from minik8s.control.scheduler.snapshot import NodeInfo, Snapshot


def weighted_pod_counts(
    info: PodInfo, snapshot: Snapshot, nodes: Sequence[NodeInfo], defaults: DefaultConstraints = SYSTEM
) -> Sequence[int | None] | None:
    """Returns the weighted number of similar pods in the domains of each node.

    None for a node without the topology label; None instead of the list if no constraint applies.
    """
    node_domains, weighted_counts = _weighted_domain_counts(info, snapshot, nodes, defaults)
    return [weighted_counts[domains] for domains in node_domains] if node_domains else None
