"""Definitions of the scheduler of earlier releases, in terms of today's. Programs reach them by their old names."""

from collections.abc import Mapping, Sequence
from random import Random
from typing import Any, cast

from minik8s.api.core_v1 import PodSpec
from minik8s.control.scheduler import scheduling_cycle
from minik8s.control.scheduler.config.plugin_args import CPU_AND_MEMORY, LEAST_ALLOCATED, ScoringStrategy
from minik8s.control.scheduler.plugins import nodeaffinity, noderesources, tainttoleration
from minik8s.control.scheduler.pod_info import PodInfo
from minik8s.control.scheduler.snapshot import NodeInfo

score_least_allocated = noderesources.scorer_for_strategy(ScoringStrategy(LEAST_ALLOCATED, CPU_AND_MEMORY))
score_balanced = noderesources.balanced_allocation_scorer(CPU_AND_MEMORY)


def score_affinity(info: PodInfo, node: NodeInfo) -> int:
    """Returns the percentage of the weights of preferred terms that the node matches."""
    spec = cast("PodSpec | None", info.pod.spec)  # A pod that a caller has built can lack it.
    affinity = spec.affinity.nodeAffinity if spec and spec.affinity else None
    preferred = (affinity.preferredDuringSchedulingIgnoredDuringExecution if affinity else None) or ()
    total = sum(term.weight for term in preferred)
    return 100 * nodeaffinity.score_preferred_terms(info, node) // total if total else 0


def score_taints(info: PodInfo, node: NodeInfo) -> int:
    """Returns 100, less 10 for each PreferNoSchedule taint that the pod does not tolerate."""
    return max(0, 100 - 10 * tainttoleration.count_intolerable_taints(info, node))


def named_node(info: PodInfo) -> str:
    """Returns the only node that the pod's affinity names, or "" if it names none or several."""
    names = nodeaffinity.node_names_required_by_affinity(info) or frozenset()
    return min(names) if len(names) == 1 else ""


def schedule(
    info: PodInfo, nodes: Sequence[NodeInfo], *, rankings: Mapping[str, Any], rng: Random, **plugins: Any
) -> scheduling_cycle.ScheduleResult:
    """Returns the best node for a pod. `plugins` are `filters`, `scores` and `prepared` of `find_feasible_nodes`."""
    feasible = scheduling_cycle.find_feasible_nodes(info, nodes, normalized_scores={}, rng=rng, **plugins)
    return scheduling_cycle.select_best_node(feasible, normalized_scores={}, rankings=rankings, rng=rng)
