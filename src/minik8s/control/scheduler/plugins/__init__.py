"""The scheduler plugins of Kubernetes, one file for each. The registry here maps plugin names to their functions.

`volume_binder` calls the plugins for volumes. Plugins that act outside of a scheduling cycle are steps of the
scheduler itself.
"""

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from minik8s.control.scheduler.config.plugin_args import (
    InterPodAffinityArgs,
    NodeAffinityArgs,
    NodeResourcesBalancedAllocationArgs,
    NodeResourcesFitArgs,
    PodTopologySpreadArgs,
)
from minik8s.control.scheduler.plugin_functions import PluginFunctions
from minik8s.control.scheduler.plugins import (
    imagelocality,
    interpodaffinity,
    nodeaffinity,
    nodedeclaredfeatures,
    nodename,
    nodeports,
    noderesources,
    nodeunschedulable,
    podtopologyspread,
    tainttoleration,
)
from minik8s.control.scheduler.scheduling_cycle import normalize_reversed, normalize_to_highest


def _node_affinity(args: NodeAffinityArgs) -> PluginFunctions:
    return PluginFunctions(
        nodeaffinity.filter_with_added_affinity(args.addedAffinity),
        normalized_score=(nodeaffinity.score_with_added_affinity(args.addedAffinity), normalize_to_highest),
    )


def _node_resources_fit(args: NodeResourcesFitArgs) -> PluginFunctions:
    return PluginFunctions(
        noderesources.filter_ignoring_resources(args.ignoredResources, args.ignoredResourceGroups),
        score=noderesources.scorer_for_strategy(args.scoringStrategy),
    )


def _balanced_allocation(args: NodeResourcesBalancedAllocationArgs) -> PluginFunctions:
    return PluginFunctions(score=noderesources.balanced_allocation_scorer(args.resources))


def _pod_topology_spread(args: PodTopologySpreadArgs) -> PluginFunctions:
    return PluginFunctions(
        prepare=partial(podtopologyspread.prepare_filter, defaults=podtopologyspread.default_constraints_of(args)),
        rank=partial(podtopologyspread.score_nodes, defaults=podtopologyspread.default_constraints_of(args)),
    )


def _inter_pod_affinity(args: InterPodAffinityArgs) -> PluginFunctions:
    return PluginFunctions(
        prepare=interpodaffinity.prepare_filter,
        rank=partial(
            interpodaffinity.score_nodes,
            hard_weight=args.hardPodAffinityWeight,
            ignores_others=args.ignorePreferredTermsOfExistingPods,
        ),
    )


PARTS: Mapping[str, Callable[[Any], PluginFunctions]] = {
    nodeunschedulable.NAME: lambda _: PluginFunctions(nodeunschedulable.filter_node),
    nodename.NAME: lambda _: PluginFunctions(nodename.filter_node),
    tainttoleration.NAME: lambda _: PluginFunctions(
        tainttoleration.filter_node, normalized_score=(tainttoleration.count_intolerable_taints, normalize_reversed)
    ),
    nodeaffinity.NAME: _node_affinity,
    nodeports.NAME: lambda _: PluginFunctions(nodeports.filter_node),
    noderesources.FIT: _node_resources_fit,
    noderesources.BALANCED: _balanced_allocation,
    podtopologyspread.NAME: _pod_topology_spread,
    interpodaffinity.NAME: _inter_pod_affinity,
    nodedeclaredfeatures.NAME: lambda _: PluginFunctions(prepare=nodedeclaredfeatures.prepare_filter),
    imagelocality.NAME: lambda _: PluginFunctions(rank=imagelocality.score_nodes),
}
