"""HostPathTies: brings pods back to the files of their hostPaths, which each node has for itself. Pure.

1. For a pod with a hostPath, its own or a volume's, load and chance do not count. Of the nodes that suit its wishes
   best, it gets the first by name.
2. A PersistentVolume with a hostPath and without a nodeAffinity is tied to the node of its first pod. Later pods wait
   for that node, unless they name another.

Neither applies to a path that all nodes have from the machine. Upstream has no such plugin, but could choose each of
these nodes, too. volume_ties.py assumes and writes the ties.
"""

from collections.abc import Callable, Mapping, Sequence

from msgspec.structs import replace

from minik8s.api.core_v1 import Node, PersistentVolume, Pod
from minik8s.api.meta_v1 import key_of
from minik8s.api.volumes.host_path_ties import HOST_KEYS, TIED_NODE, can_be_tied
from minik8s.control.scheduler.plugins import imagelocality, noderesources
from minik8s.control.scheduler.plugins.volumebinding import PodVolumeNeeds
from minik8s.control.scheduler.pod_info import PodInfo
from minik8s.control.scheduler.scheduling_cycle import FeasibleNodes, Filter, Score
from minik8s.control.scheduler.snapshot import NodeInfo
from minik8s.kit.linux.node_mounts import MachinePaths, normalized_path

NAME = "HostPathTies"

LOAD = frozenset({noderesources.FIT, noderesources.BALANCED, imagelocality.NAME})
"""The plugins whose scores depend on what else a node runs, or has run."""

TiedNode = Callable[[PersistentVolume], str]
"""A function that returns the node to which a volume is tied, or ""."""


def prepare_filter(pod: Pod, needs: PodVolumeNeeds, tied_node: TiedNode) -> Filter | None:
    """Returns the filter for a pod; None if no tie can hold it."""
    bound = [needs.storage.volumes.get(claim.spec.volumeName or "") for claim in needs.bound]
    if not (needs.waiting or any(volume and tied_node(volume) for volume in bound)) or names_its_node(pod):
        return None

    def filter_node(info: PodInfo, node: NodeInfo) -> Sequence[str]:
        assert node.node is not None
        for volume in needs.volumes_on(node.node):
            if (tie := tied_node(volume)) not in ("", node.name):
                return (_rejection(key_of(volume), tie),)
        return ()

    return filter_node


def names_its_node(pod: Pod) -> bool:
    """Returns whether a pod asks for one node by name, as those of a DaemonSet do."""
    if pod.spec.nodeName or HOST_KEYS[0] in (pod.spec.nodeSelector or {}):
        return True
    affinity = pod.spec.affinity and pod.spec.affinity.nodeAffinity
    required = affinity and affinity.requiredDuringSchedulingIgnoredDuringExecution
    if not required or len(required.nodeSelectorTerms) != 1:
        return False
    (term,) = required.nodeSelectorTerms
    rules = [*(term.matchFields or []), *(term.matchExpressions or [])]
    return any(rule.key in HOST_KEYS and rule.operator == "In" and len(rule.values or ()) == 1 for rule in rules)


def needs_tie(volume: PersistentVolume, paths: MachinePaths) -> bool:
    """Returns whether a volume has other files on each node, and its spec does not say which."""
    source = volume.spec.hostPath
    return source is not None and can_be_tied(volume) and not paths.is_same_on_all_nodes(normalized_path(source.path))


def has_files_on_node(pod: Pod, needs: PodVolumeNeeds, node: Node, paths: MachinePaths) -> bool:
    """Returns whether a pod would have a hostPath that belongs to this node."""
    sources = [volume.hostPath for volume in pod.spec.volumes or ()]
    sources += [volume.spec.hostPath for volume in needs.volumes_on(node)]
    return any(source and not paths.is_same_on_all_nodes(normalized_path(source.path)) for source in sources)


def without_load(feasible: FeasibleNodes, info: PodInfo, scores: Mapping[str, tuple[Score, int]]) -> FeasibleNodes:
    """Returns the nodes with the totals of only those `scores` that are not in LOAD."""
    wishes = [weighted for name, weighted in scores.items() if name not in LOAD]
    totals = [sum(score(info, node) * weight for score, weight in wishes) for node in feasible.nodes]
    return replace(feasible, totals=totals)


def _rejection(volume: str, tie: str) -> str:
    if "," in tie:
        return (
            f'node(s) cannot get the hostPath volume "{volume}", which has different files on the nodes {tie} (set its '
            f"annotation {TIED_NODE} to one of them)"
        )
    return (
        f'node(s) lack the files of the hostPath volume "{volume}", which are on the node {tie} (make that node '
        f"available, or set the volume's annotation {TIED_NODE} to '' to start without them)"
    )
