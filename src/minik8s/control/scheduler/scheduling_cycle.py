"""One scheduling cycle: selects a node for a pod, or returns the reasons why no node is suitable. Pure.

`find_feasible_nodes` filters the nodes, and `select_best_node` takes the best of the remaining ones. Extenders can be
called in between.

Filters run in order, and the first reason excludes a node. The node with the highest weighted sum of scores (0 to 100
each) is chosen. Normalized scores are compared with the best of the remaining nodes first. Ties are decided by the
given random source. In a large cluster, the search stops when enough suitable nodes are found, as upstream; it starts
at a random node.
"""

import random
from collections import Counter
from collections.abc import Callable, Container, Mapping, Sequence
from itertools import chain, islice
from operator import itemgetter

import msgspec

from minik8s.control.scheduler.node_value_cache import WrappingNodeRange, cached_node_values
from minik8s.control.scheduler.pod_info import PodInfo
from minik8s.control.scheduler.snapshot import NodeInfo, Verdict

Filter = Callable[[PodInfo, NodeInfo], Sequence[str]]
"""A function that returns the reasons why a pod cannot run on a node; empty if it can."""

Score = Callable[[PodInfo, NodeInfo], int]
"""A function that returns how well a pod fits on a suitable node: 0 to 100."""

Scale = Callable[[Sequence[int]], Sequence[int]]
"""A function that normalizes the raw values of all nodes to scores from 0 to 100."""

NormalizedScore = tuple[Score, Scale, int]
"""A function for raw values, which must be normalized over all nodes; its normalization; its weight."""

Ranking = Callable[[Sequence[NodeInfo]], Sequence[int] | None]
"""A function that returns the scores of all nodes at once; None if they are equal."""


class PreemptionResolvableReasons(tuple[str, ...]):
    """Reasons against a node that preemption can resolve, because they depend on its pods.

    Plain tuples are unresolvable.
    """


class PodRejected(Exception):
    """A plugin rejects the pod after a node has been selected, for example because a volume cannot be bound."""

    def __init__(self, plugin: str, message: str) -> None:
        super().__init__(message)
        self.plugin = plugin


class SchedulingError(Exception):
    """An error in a scheduling attempt that does not depend on the cluster's state.

    The pod is retried after a back-off.
    """


# As upstream's percentageOfNodesToScore: up to this number of nodes, all are compared.
_ENOUGH_MIN = 100
_ENOUGH_PERCENTAGE_MIN = 5

_IS_REJECTED, _TOTAL, _MEASURES = itemgetter(0), itemgetter(1), itemgetter(2)


class ScheduleResult(msgspec.Struct, frozen=True):
    """The result of a scheduling cycle: the selected node, or the reasons why there is none."""

    node: str = ""  # "": no node is suitable
    reasons: Mapping[str, Sequence[str]] = msgspec.field(default_factory=dict)  # node → why it is not suitable
    plugins: frozenset[str] = frozenset()  # names of the plugins that excluded nodes
    refusal: str = ""  # why no node was checked at all

    def failure_message(self) -> str:
        """Returns why the pod is not scheduled, in upstream's words."""
        if self.refusal:
            return f"0/{len(self.reasons)} nodes are available: {self.refusal}."
        counts = Counter(reason for reasons in self.reasons.values() for reason in reasons)
        if not self.reasons:
            return "no nodes available to schedule pods"
        summary = ", ".join(sorted(f"{count} {reason}" for reason, count in counts.items()))
        return f"0/{len(self.reasons)} nodes are available: {summary}."


class FeasibleNodes(msgspec.Struct, frozen=True):
    """The nodes that passed all filters, with their scores so far, and the reasons against the other nodes."""

    nodes: list[NodeInfo]
    totals: list[int]
    measures: list[Sequence[int]]
    reasons: dict[str, Sequence[str]]
    plugins: set[str]

    def restrict_to(self, names: Container[str], reasons: Mapping[str, Sequence[str]], plugin: str) -> "FeasibleNodes":
        """Returns only the named nodes, and adds the reasons of `plugin` against the others."""
        rows = zip(self.nodes, self.totals, self.measures, strict=True)
        left = [row for row in rows if row[0].name in names and row[0].node is not None]
        plugins = self.plugins if len(left) == len(self.nodes) else self.plugins | {plugin}
        without_reason: dict[str, Sequence[str]] = {node.name: () for node in self.nodes if node.name not in names}
        nodes, totals, measures = (list(column) for column in zip(*left, strict=True)) if left else ([], [], [])
        return FeasibleNodes(nodes, totals, measures, {**self.reasons, **without_reason, **reasons}, plugins)


def find_feasible_nodes(
    info: PodInfo,
    nodes: Sequence[NodeInfo],
    *,
    filters: Mapping[str, Filter],
    scores: Mapping[str, tuple[Score, int]],
    tastes: Mapping[str, NormalizedScore],
    prepared: Mapping[str, Filter],
    rng: random.Random,
    percentage: int = 0,
) -> FeasibleNodes:
    """Returns the nodes that pass all filters. Plugins are given by name, in order, and scores with their weights.

    The results of `filters`, `scores` and `tastes` depend only on the pod and the node. They are cached until the node
    changes, because many pods are alike. `prepared` has the filters that were created for this cycle.
    """
    enough = feasible_nodes_to_find(len(nodes), percentage)
    start = rng.randrange(len(nodes)) if enough < len(nodes) else 0
    shape = info.shape()
    if enough and not prepared:  # Usually, the first nodes all pass.

        def result(node: NodeInfo) -> tuple[bool, int, tuple[int, ...]]:
            verdict = node.verdicts.get(shape) or node.keep(
                shape, _filter_and_score_node(info, node, filters, scores, tastes)
            )
            return bool(verdict[1]), verdict[2], tuple(verdict[3])

        first = WrappingNodeRange(nodes, start, enough)
        results = cached_node_values(first, shape, result)
        if not any(map(_IS_REJECTED, results)):
            return FeasibleNodes(first, list(map(_TOTAL, results)), list(map(_MEASURES, results)), {}, set())
    feasible: list[NodeInfo] = []
    totals: list[int] = []
    measures: list[Sequence[int]] = []
    reasons: dict[str, Sequence[str]] = {}
    plugins: set[str] = set()
    for node in chain(islice(nodes, start, None), islice(nodes, start)):
        verdict = node.verdicts.get(shape)
        if verdict is None:
            verdict = node.keep(shape, _filter_and_score_node(info, node, filters, scores, tastes))
        plugin, rejections, total, measured = verdict
        if prepared and not rejections:
            plugin, rejections = first_rejecting_plugin(info, node, prepared)
        if rejections:
            reasons[node.name] = rejections
            plugins.add(plugin)
            continue
        feasible.append(node)
        totals.append(total)
        measures.append(measured)
        if len(feasible) == enough:
            break
    return FeasibleNodes(feasible, totals, measures, reasons, plugins)


def select_best_node(
    feasible: FeasibleNodes,
    *,
    tastes: Mapping[str, NormalizedScore],
    rankings: Mapping[str, tuple[Ranking, int]],
    rng: random.Random,
    more: Mapping[str, int] | None = None,
) -> ScheduleResult:
    """Returns the best of the feasible nodes.

    `rankings` were created for this cycle. `more` has additional scores by node, from extenders.
    """
    nodes = feasible.nodes
    if not nodes:
        return ScheduleResult(reasons=feasible.reasons, plugins=frozenset(feasible.plugins))
    if len(nodes) == 1:
        return ScheduleResult(nodes[0].name)
    totals = total_scores(feasible, tastes=tastes, rankings=rankings)
    if more:
        totals = [total + more.get(node.name, 0) for total, node in zip(totals, nodes, strict=True)]
    best = max(totals)
    position = rng.choice([position for position, total in enumerate(totals) if total == best])
    return ScheduleResult(nodes[position].name)


def total_scores(
    feasible: FeasibleNodes, *, tastes: Mapping[str, NormalizedScore], rankings: Mapping[str, tuple[Ranking, int]]
) -> list[int]:
    """Returns the weighted sum of scores of each feasible node, without those of extenders."""
    nodes, totals = feasible.nodes, feasible.totals
    if any(feasible.measures):
        for place, (_, scale, weight) in enumerate(tastes.values()):
            shares = scale([measured[place] if measured else 0 for measured in feasible.measures])
            totals = [total + share * weight for total, share in zip(totals, shares, strict=True)]
    for rank, weight in rankings.values():
        if ranks := rank(nodes):
            totals = [total + share * weight for total, share in zip(totals, ranks, strict=True)]
    return totals


def _filter_and_score_node(
    info: PodInfo,
    node: NodeInfo,
    filters: Mapping[str, Filter],
    scores: Mapping[str, tuple[Score, int]],
    normalized_scores: Mapping[str, NormalizedScore],
) -> Verdict:
    plugin, rejections = first_rejecting_plugin(info, node, filters)
    if rejections:
        return plugin, rejections, 0, ()
    measured = [measure(info, node) for measure, _, _ in normalized_scores.values()]
    total = sum(score(info, node) * weight for score, weight in scores.values())
    return "", (), total, measured if any(measured) else ()


def first_rejecting_plugin(info: PodInfo, node: NodeInfo, filters: Mapping[str, Filter]) -> tuple[str, Sequence[str]]:
    """Returns the first plugin that excludes a node, and its reasons; "" and () if none does."""
    for name, allows in filters.items():
        if rejections := allows(info, node):
            return name, rejections
    return "", ()


def feasible_nodes_to_find(nodes: int, percentage: int = 0) -> int:
    """Returns after how many feasible nodes the search stops.

    Without a percentage: half of the nodes in a cluster of 100, and a tenth of 5,000.
    """
    percentage = percentage or max(_ENOUGH_PERCENTAGE_MIN, 50 - nodes // 125)
    return min(nodes, max(_ENOUGH_MIN, nodes * percentage // 100))


def normalize_min_max(sums: Sequence[int]) -> Sequence[int]:
    """Normalizes sums to scores: the lowest gets 0 and the highest 100. All get 0 if they are equal."""
    least, greatest = min(sums), max(sums)
    # With floats, as upstream, whose rounding turns 29 of 100 into 28.
    return [int(100.0 * ((value - least) / (greatest - least))) if greatest > least else 0 for value in sums]


def normalize_to_highest(sums: Sequence[int]) -> Sequence[int]:
    """Normalizes sums to percentages of the highest one."""
    greatest = max(sums)
    return [100 * value // greatest if greatest else 0 for value in sums]


def normalize_reversed(counts: Sequence[int]) -> Sequence[int]:
    """Normalizes counts to scores: a count of 0 gets 100, and the highest count 0."""
    return [100 - share for share in normalize_to_highest(counts)]
