"""Foresees which nodes could get the next pod of a workload with files, before and after a change. Pure.

It weighs nothing, and so does not predict the scheduler's choice. A node is only sure to win over another if that has
all its drawbacks, and either more or a later name.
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
_PASSING_TAINTS = ("node.kubernetes.io/", "node.cloudprovider.kubernetes.io/", LEAVING.key)  # A cordon is one.


class OpenNode(NamedTuple):
    """A node on which a pod may run, with the pod's wishes that it does not meet."""

    name: str
    drawbacks: frozenset[str]

    def wins_over(self, other: OpenNode) -> bool:
        """Whether the plugin HostPathTies prefers this node, whatever the weights of the wishes."""
        return self.drawbacks < other.drawbacks or (self.drawbacks == other.drawbacks and self.name <= other.name)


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
    return {
        name: OpenNode(node.metadata.name, frozenset(_drawbacks(user, node)))
        for name, node in nodes.items()
        if _may_run(user, node)
    }


def list_new_rivals(node: str, before: dict[str, OpenNode], after: dict[str, OpenNode]) -> Iterator[str]:
    """Yield the nodes over which this one is not sure to win after a change, if the change concerns one of the two."""
    own = after.get(node)
    for name, other in after.items():
        is_concerned = own != before.get(node) or other != before.get(name)
        if is_concerned and not (own and own.wins_over(other)):
            yield name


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


def _drawbacks(user: FileUser, node: Node) -> Iterator[str]:
    if user.placement is None:
        return
    if user.is_crowded and node.metadata.name == user.node:
        yield "other pods"
    yield from (f"taint {number}" for number in range(len(_untolerated(user.placement, node))))  # All count alike.
    affinity = user.placement.affinity.nodeAffinity if user.placement.affinity else None
    terms = affinity.preferredDuringSchedulingIgnoredDuringExecution if affinity else None
    yield from (f"term {number}" for number, term in enumerate(terms or ()) if not term_matches(term.preference, node))


def _untolerated(placement: PodSpec, node: Node) -> list[Taint]:
    tolerations = placement.tolerations or []
    return [taint for taint in node.spec.taints or () if not any(tolerates(each, taint) for each in tolerations)]
