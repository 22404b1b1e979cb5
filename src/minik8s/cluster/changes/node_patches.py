"""Computes how a Node gets the labels and taints that a file states. What no file has stated stays. Pure."""

from collections.abc import Sequence

import msgspec

from minik8s.api.documents import Document, labels_of, name_of, spec_of
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.record import NodeSettings, NodeTaint

LEAVING = NodeTaint(key="minik8s.io/leaving", effect="NoSchedule")
"""Keeps new pods away from a node that is drained. Unlike a cordon, it is never the user's, so it can be taken back."""

_LABELS_OF_CLOUD = ("kubernetes.io/zone", "kubernetes.io/region", "kubernetes.io/instance-type")
_UNINITIALIZED = NodeTaint(key="node.cloudprovider.kubernetes.io/uninitialized", value="true", effect="NoSchedule")


def taints_of(node: Document) -> list[NodeTaint]:
    """Return the taints of a Node."""
    return msgspec.convert(spec_of(node).get("taints") or [], list[NodeTaint])


def node_patch(
    node: Document, earlier: Sequence[NodeSettings], wanted: NodeSettings, *, restates: bool = True
) -> Document | None:
    """Return the merge patch for a Node that may have had any of the `earlier` settings; None if it needs none."""
    changed = changed_node(node, earlier, wanted, restates=restates)
    old, new = labels_of(node), labels_of(changed)
    labels = {key: new.get(key) for key in {*old, *new} if old.get(key) != new.get(key)}
    if not labels and taints_of(changed) == taints_of(node):
        return None
    # A patch replaces all taints, which controllers also change.
    metadata = {"resourceVersion": node["metadata"]["resourceVersion"], "labels": labels}
    return {"metadata": metadata, "spec": changed["spec"]}


def changed_node(node: Document, earlier: Sequence[NodeSettings], wanted: NodeSettings, *, restates: bool) -> Document:
    """Return the name, labels and taints of a Node after a change. Only one that `restates` undoes those of clients."""
    if not restates:
        earlier, wanted = _without_unchanged(earlier, wanted)
    stated_keys = {key for settings in earlier for key in settings.labels}
    labels = {key: value for key, value in labels_of(node).items() if key not in stated_keys} | wanted.labels

    stated = {(taint.key, taint.effect) for settings in (*earlier, wanted) for taint in settings.taints}
    present = taints_of(node)
    kept = [
        document
        for document, taint in zip(spec_of(node).get("taints") or [], present, strict=True)
        if taint in wanted.taints or (taint != LEAVING and (taint.key, taint.effect) not in stated)
    ]
    added = [taint for taint in dict.fromkeys(wanted.taints) if taint not in present]
    taints = [*kept, *msgspec.to_builtins(added)]
    return {"metadata": {"name": name_of(node), "labels": labels}, "spec": {"taints": taints}}


def evicting_taints(nodes: Sequence[Document], wanted: Cluster) -> dict[str, list[NodeTaint]]:
    """Return the stated taints with the effect NoExecute that these Nodes have yet to get, by the Node's name."""
    taints: dict[str, list[NodeTaint]] = {}
    for node in nodes:
        local_name = wanted.local_name(name_of(node))
        for taint in wanted.settings_of(local_name).taints if local_name in wanted.node_names else ():
            if taint.effect == "NoExecute" and taint not in taints_of(node):
                taints.setdefault(name_of(node), []).append(taint)
    return taints


def would_lose_labels_to_cloud(node: Document, wanted: NodeSettings) -> bool:
    """Whether the cloud has yet to initialize a Node, which replaces a stated zone, region or instance type."""
    return _UNINITIALIZED in taints_of(node) and any(key.endswith(_LABELS_OF_CLOUD) for key in wanted.labels)


def new_node(cluster: Cluster, node: str) -> Document:
    """Return a Node as its kubelet would register it, but with its labels and taints, so that no pod comes first."""
    settings = cluster.settings_of(node)
    taints = [*settings.taints, _UNINITIALIZED] if cluster.has_cloud else settings.taints
    spec: Document = {"taints": msgspec.to_builtins(taints)}
    if cluster.has_networks:
        cidrs = cluster.node_pod_cidrs(node).split(",")
        spec |= {"podCIDR": cidrs[0], "podCIDRs": cidrs}
    metadata = {"name": cluster.registered_name(node), "labels": settings.labels}
    return {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": spec}


def _without_unchanged(
    earlier: Sequence[NodeSettings], wanted: NodeSettings
) -> tuple[list[NodeSettings], NodeSettings]:
    """Return the settings without the labels and taints that all of them have."""
    labels = {label for label in wanted.labels.items() if all(label in old.labels.items() for old in earlier)}
    taints = [taint for taint in wanted.taints if all(taint in old.taints for old in earlier)]

    def rest(settings: NodeSettings) -> NodeSettings:
        return NodeSettings(
            labels={key: value for key, value in settings.labels.items() if (key, value) not in labels},
            taints=[taint for taint in settings.taints if taint not in taints],
        )

    return [rest(settings) for settings in earlier], rest(wanted)
