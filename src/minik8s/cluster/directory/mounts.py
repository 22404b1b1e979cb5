"""Reads and applies `minik8s up --mount` and `--unmount`, which choose the machine's paths that nodes have."""

import os
from collections.abc import Sequence
from pathlib import Path

import msgspec

from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.kit.linux.node_mounts import NodeMount, normalized_path

_MODES = {"ro": True, "rw": False}


def parse_mount(value: str | os.PathLike[str]) -> NodeMount:
    """Return the mount for PATH[:NODE_PATH][:ro]. A Path has no such suffixes. Raises ValueError."""
    parts = value.split(":") if isinstance(value, str) else [os.fspath(value)]
    is_read_only = _MODES[parts.pop()] if len(parts) > 1 and parts[-1] in _MODES else False
    if len(parts) > 2 or not all(parts) or "\0" in "".join(parts):
        raise ValueError(f"{value!r} is not PATH[:NODE_PATH][:ro]")
    machine_path = absolute_path(parts[0])
    if len(parts) == 2 and not parts[1].startswith("/"):
        raise ValueError(f"{value!r}: the path in the nodes must be absolute, and the mode must be ro or rw")
    node_path = str(normalized_path(parts[1])) if len(parts) == 2 else machine_path
    return NodeMount(node_path=node_path, machine_path=machine_path, is_read_only=is_read_only)


def absolute_path(path: str) -> str:
    """Return a path that the user has typed as an absolute and normalized one. Its links stay."""
    return str(normalized_path(str(Path.cwd() / os.path.expanduser(path))))  # noqa: PTH111 (Path's raises for ~unknown)


def with_mounts(cluster: Cluster, added: Sequence[NodeMount], removed: Sequence[str]) -> Cluster:
    """Return the record with further mounts, and with the paths `removed` left to the nodes. Raises ClusterError."""
    mounts = {mount.node_path: mount for mount in cluster.mounts}
    for path in removed:
        is_known = path in (*mounts, *cluster.withheld_paths, *cluster.own_paths)
        if not (is_known or cluster.machine_paths.mount_around(Path(path)) or os.path.lexists(path)):
            raise ClusterError(f"--unmount {path}: it is no mount of the cluster, and the machine has no such path")
        mounts.pop(path, None)

    by_node_path: dict[str, NodeMount] = {}
    for mount in added:
        if not os.access(mount.machine_path, os.F_OK):
            raise ClusterError(f"--mount {mount}: {mount.machine_path} does not exist, or you may not reach it")
        if by_node_path.setdefault(mount.node_path, mount) != mount or mount.node_path in removed:
            raise ClusterError(f"--mount {mount}: another --mount or --unmount also names {mount.node_path}")
    mounts |= by_node_path
    return msgspec.structs.replace(
        cluster,
        mounts=[mounts[path] for path in sorted(mounts)],
        own_paths=sorted({*cluster.own_paths, *removed} - mounts.keys()),
        withheld_paths=sorted(set(cluster.withheld_paths) - {*mounts, *removed}),
        only_read_paths=sorted(set(cluster.only_read_paths) - {*mounts, *removed}),
    )
