"""Builds the input of the rule that places volumes. A pod on node-0 mounts the volume `data` at /data."""

from pathlib import Path

from minik8s.node.kubelet.volumes.volume_placement import HostPathCopy, MountRequest, PathVolume, VolumeRecord

NODES = ("node-0", "node-1", "node-2")
FILES = {"has_files": True, "changed_at_ns": 1}
EMPTY = {"changed_at_ns": 1}
VANISHED = {"was_used": True}
SHARING = {"allows_several_nodes": True, "is_for_one_node": False}


def volume(name: str = "data", path: str = "/data", **fields) -> PathVolume:
    """Returns a bound volume."""
    return PathVolume(name=name, path=Path(path), **{"uid": name, "claim_uid": f"claim-{name}", **fields})


def record(home: str, name: str = "data", path: str = "/data", **fields) -> VolumeRecord:
    """Returns the record of a volume that was last mounted on the node of its home."""
    defaults = {"uid": name, "node": home, "claim_uid": f"claim-{name}"}
    return VolumeRecord(name=name, path=Path(path), home=home, **defaults | fields)


def request(*contents: dict, **fields) -> MountRequest:
    """`contents` say what the first nodes have at the path. The others have nothing."""
    by_node = dict(zip(NODES, contents, strict=False))
    copies = [HostPathCopy(home=node, **by_node.get(node, {})) for node in NODES]
    return MountRequest(**{"volume": volume(), "node": "node-0", "copies": copies, **fields})
