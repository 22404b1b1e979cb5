"""Lists the nodes that are open to a workload with files, before and after a change. Pure.

It does not predict which of them the scheduler takes, as that also depends on other pods and on the moment. A pod may
go to any open node, so a change is only known to be harmless if the pod finds the nodes as they were.
"""

from collections.abc import Iterator
from typing import NamedTuple

import msgspec

from minik8s.api.core_v1 import Node, PodSpec, Taint
from minik8s.api.documents import Document, labels_of, name_of
from minik8s.api.nodes.node_selectors import pod_matches_node, term_matches
from minik8s.api.nodes.taints import tolerates
from minik8s.cluster.changes.file_users import FileUsage, FileUser
from minik8s.cluster.changes.node_patches import LEAVING, changed_node, taints_of
from minik8s.cluster.directory.cluster import Cluster

_LABELS_OF_MACHINE = ("kubernetes.io/os", "kubernetes.io/arch")
_ZONE = "topology.kubernetes.io/zone"  # Replicas spread over zones unasked.
_PASSING_TAINTS = ("node.kubernetes.io/", "node.cloudprovider.kubernetes.io/", LEAVING.key)  # A cordon is one.


class OpenNode(NamedTuple):
    """What a pod can notice of a node on which it may run."""

    labels: dict[str, str]  # those whose keys it names
    taints: frozenset[tuple[str, str]]  # the key and effect of those that it does not tolerate


def foresee_nodes(stored: Cluster, wanted: Cluster, usage: FileUsage) -> tuple[dict[str, Node], dict[str, Node]]:
    """Return the Nodes before and after a change, by their `node_names`, with what clients have done to them."""
    present = {name_of(node): node for node in usage.nodes}
    labels = {key: value for node in usage.nodes for key, value in labels_of(node).items() if key in _LABELS_OF_MACHINE}
    before = {
        node: present.get(name) or _stated_node(stored, node, labels)
        for node, name in zip(stored.node_names, stored.registered_names, strict=True)
    }
    after = {}
    for node in wanted.node_names:
        earlier = [state.settings_of(node) for state in stored.possible_states]
        document = before.get(node) or _stated_node(wanted, node, labels)
        after[node] = _lasting(changed_node(document, earlier, wanted.settings_of(node), restates=usage.restates_nodes))
    return {node: _lasting(document) for node, document in before.items()}, after


def find_open_nodes(user: FileUser, nodes: dict[str, Node]) -> dict[str, OpenNode]:
    """Return those of the nodes on which a new pod may run."""
    return {name: _as_noticed(user, node) for name, node in nodes.items() if _may_run(user, node)}


def list_new_rivals(node: str, before: dict[str, OpenNode], after: dict[str, OpenNode]) -> list[str]:
    """Return the other open nodes that a change opens or alters; all of them if it alters this node."""
    is_altered = after.get(node) != before.get(node)
    return [name for name, other in after.items() if name != node and (is_altered or other != before.get(name))]


def _stated_node(cluster: Cluster, node: str, labels_of_machine: dict[str, str]) -> Document:
    settings = cluster.settings_of(node)
    metadata = {"name": cluster.registered_name(node), "labels": labels_of_machine | settings.labels}
    return {"metadata": metadata, "spec": {"taints": msgspec.to_builtins(settings.taints)}}


def _lasting(node: Document) -> Node:
    """Return the name and labels of a Node, and those of its taints that will stay."""
    metadata = {"name": name_of(node), "labels": {"kubernetes.io/hostname": name_of(node), **labels_of(node)}}
    taints = [taint for taint in taints_of(node) if not taint.key.startswith(_PASSING_TAINTS)]
    return msgspec.convert({"metadata": metadata, "spec": {"taints": msgspec.to_builtins(taints)}}, Node)


def _may_run(user: FileUser, node: Node) -> bool:
    if user.volume_nodes is not None and node.metadata.name not in user.volume_nodes:
        return False
    for selector in user.volume_selectors:
        if not any(term_matches(term, node) for term in selector.nodeSelectorTerms):
            return False
    placement = user.placement
    if placement is None:
        return True
    if placement.nodeName not in (None, "", node.metadata.name):
        return False
    effects = ("NoExecute",) if placement.nodeName else ("NoExecute", "NoSchedule")  # It passes no scheduler.
    is_kept_away = any(taint.effect in effects for taint in _untolerated(placement, node))
    return not is_kept_away and pod_matches_node(placement, node)


def _as_noticed(user: FileUser, node: Node) -> OpenNode:
    placement = user.placement
    if placement is None:
        return OpenNode({}, frozenset())
    keys = {_ZONE, *_named_keys(msgspec.to_builtins([placement.affinity, placement.topologySpreadConstraints]))}
    labels = {key: value for key, value in (node.metadata.labels or {}).items() if key in keys}
    return OpenNode(labels, frozenset((taint.key, taint.effect) for taint in _untolerated(placement, node)))


def _named_keys(wishes: object) -> Iterator[str]:
    """Yield the keys of labels in affinities and spread constraints, at any depth."""
    if isinstance(wishes, dict):
        yield from (wishes[field] for field in ("key", "topologyKey") if field in wishes)
        wishes = list(wishes.values())
    for part in wishes if isinstance(wishes, list) else ():
        yield from _named_keys(part)


def _untolerated(placement: PodSpec, node: Node) -> list[Taint]:
    tolerations = placement.tolerations or []
    return [taint for taint in node.spec.taints or () if not any(tolerates(each, taint) for each in tolerations)]
