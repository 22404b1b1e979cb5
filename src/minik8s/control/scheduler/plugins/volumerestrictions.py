"""VolumeRestrictions: enforces ReadWriteOncePod claims, and cloud disks that only one pod on a node may write."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from minik8s.api.core_v1 import PersistentVolumeClaim, Pod
from minik8s.control.scheduler.pod_info import PodInfo
from minik8s.control.scheduler.scheduling_cycle import Filter, PreemptionResolvableReasons
from minik8s.control.scheduler.snapshot import NodeInfo, Snapshot

NAME = "VolumeRestrictions"

_IN_USE = PreemptionResolvableReasons(
    (
        "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another "
        "pod",
    )
)
_NO_DISK = PreemptionResolvableReasons(("node(s) had no available disk",))

Disk = tuple[object, ...]


def prepare_filter(info: PodInfo, snapshot: Snapshot, claims: Mapping[str, PersistentVolumeClaim]) -> Filter | None:
    """Creates the filter for one pod; None if its volumes have no restrictions. `claims` are by key."""
    if any(key in snapshot.pod_counts.claims and _is_read_write_once_pod(claims.get(key)) for key in info.claims):
        return lambda info, node: _IN_USE
    disks = dict(_in_tree_disks(info.pod))
    if not disks:
        return None

    def filter_node(info: PodInfo, node: NodeInfo) -> Sequence[str]:
        for other in node.pods.values():
            for disk, is_read_only in _in_tree_disks(other.pod):
                if disk in disks and not (is_read_only and disks[disk]):
                    return _NO_DISK
        return ()

    return filter_node


def _is_read_write_once_pod(claim: PersistentVolumeClaim | None) -> bool:
    return claim is not None and "ReadWriteOncePod" in (claim.spec.accessModes or ())


def _in_tree_disks(pod: Pod) -> Iterable[tuple[Disk, bool]]:
    """Returns the in-tree disks that a pod names directly, and whether it only reads them. The types are upstream's."""
    for volume in pod.spec.volumes or ():
        source: Any
        if source := volume.gcePersistentDisk:
            yield ("gce", source.pdName), bool(source.readOnly)
        elif source := volume.awsElasticBlockStore:
            yield ("aws", source.volumeID), False
        elif source := volume.iscsi:
            yield ("iscsi", source.iqn), bool(source.readOnly)
        elif source := volume.rbd:
            for monitor in source.monitors:
                yield ("rbd", monitor, source.pool or "rbd", source.image), bool(source.readOnly)
