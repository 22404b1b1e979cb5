"""The functions that a plugin provides for the scheduling cycle.

The results of `filter`, `score` and `normalized_score` depend on one pod and one node, and are cached until the node
changes. `prepare` and `rank` depend on the pods of the whole cluster. They are called once in each cycle, and return
None for most pods.
"""

from collections.abc import Callable, Sequence

import msgspec

from minik8s.control.scheduler.pod_info import PodInfo
from minik8s.control.scheduler.scheduling_cycle import Filter, Scale, Score
from minik8s.control.scheduler.snapshot import NodeInfo, Snapshot

Prepare = Callable[[PodInfo, Snapshot], Filter | None]
"""A function that creates the filter for one pod; None if it would exclude no node."""

Rank = Callable[[PodInfo, Snapshot, Sequence[NodeInfo]], Sequence[int] | None]
"""A function that returns the scores of nodes, 0 to 100; None if they are equal."""


class PluginFunctions(msgspec.Struct, frozen=True):
    """The functions of one scheduler plugin. None for those it does not provide."""

    filter: Filter | None = None
    prepare: Prepare | None = None
    score: Score | None = None
    normalized_score: tuple[Score, Scale] | None = None
    rank: Rank | None = None
