"""Queueing hints: which plugins may accept a pod after a change in the cluster.

An unschedulable pod is retried when a change concerns one of the plugins that excluded nodes. If a change is missing
here, such pods keep waiting although a node is free, until the queue retries them after five minutes.
"""

from minik8s.api.core_v1 import Node
from minik8s.control.scheduler.plugins import (
    dynamicresources,
    hostpathties,
    interpodaffinity,
    nodeaffinity,
    nodedeclaredfeatures,
    nodeports,
    noderesources,
    nodeunschedulable,
    nodevolumelimits,
    podtopologyspread,
    tainttoleration,
    volumebinding,
    volumerestrictions,
    volumezone,
)
from minik8s.control.scheduler.pod_info import PodInfo

NEIGHBOURS = frozenset({podtopologyspread.NAME, interpodaffinity.NAME})
"""The plugins that depend on the location and labels of other pods."""

ROOM = NEIGHBOURS | {noderesources.FIT, nodeports.NAME, nodevolumelimits.NAME, volumerestrictions.NAME}
"""The plugins that depend on the resources of other pods, and may accept a pod when another one has left a node."""

VOLUMES = frozenset(
    {volumebinding.NAME, volumezone.NAME, nodevolumelimits.NAME, volumerestrictions.NAME, hostpathties.NAME}
)
"""The plugins that depend on claims, volumes and StorageClasses."""

DEVICES = frozenset({dynamicresources.NAME})
"""The plugin that depends on ResourceClaims, ResourceSlices and DeviceClasses."""

DEVICE_CLASSES = DEVICES | {noderesources.FIT}
"""The plugins that depend on DeviceClasses, which can provide resources that nodes lack."""


def plugins_affected_by_node_change(old: Node, new: Node) -> frozenset[str]:
    """Returns the plugins that a change of a node concerns; none for a heartbeat."""
    plugins: set[str] = set()
    if old.metadata.labels != new.metadata.labels:
        plugins |= {nodeaffinity.NAME, dynamicresources.NAME, volumebinding.NAME, volumezone.NAME, *NEIGHBOURS}
    if old.spec.taints != new.spec.taints:
        plugins |= {tainttoleration.NAME, nodeunschedulable.NAME, podtopologyspread.NAME}
    if old.spec.unschedulable != new.spec.unschedulable:
        plugins.add(nodeunschedulable.NAME)
    if (old.status and old.status.allocatable) != (new.status and new.status.allocatable):
        plugins |= {noderesources.FIT, dynamicresources.NAME}
    if (old.status and old.status.declaredFeatures) != (new.status and new.status.declaredFeatures):
        plugins.add(nodedeclaredfeatures.NAME)
    return frozenset(plugins)


def plugins_affected_by_pod_change(old: PodInfo | None, new: PodInfo | None) -> frozenset[str]:
    """Returns the plugins that a change of a scheduled pod concerns. None stands for a pod that uses no resources."""
    if old is None:
        return NEIGHBOURS if new else frozenset()
    if new is None:
        return ROOM
    plugins: set[str] = set()
    if old.labels != new.labels or old.presence != new.presence:
        plugins |= NEIGHBOURS
    if any(amount > new.requests.get(name, 0) for name, amount in old.requests.items()):
        plugins.add(noderesources.FIT)
    return frozenset(plugins)
