"""Finds the mounts that a volume reaches through symbolic links, as the kubelet of its node does."""

from pathlib import Path

from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.volume_inventory import HOST_PATHS
from minik8s.node.kubelet.volumes.node_files import NodeFiles
from minik8s.node.kubelet.volumes.node_isolation import NodeIsolation


def linked_mount_paths(path: Path, node: str, cluster: Cluster, directory: Path) -> list[Path]:
    """Return the paths in mounts to which links lead a volume on one of `node_names`, and the mounts within it."""
    paths = cluster.paths_of(node)
    if not paths.mounts or paths.mount_around(path):
        return []
    folder = directory / f"volumes/{HOST_PATHS}{node}"
    files = NodeFiles(directory / f"kubelet-{node}", folder, NodeIsolation(paths=paths))
    try:
        target = Path("/", files.own_path(path).relative_to(folder))
        mounted = [Path(mount.node_path) for mount in paths.mounts]
        within = [mount for mount in mounted if target in files.mount_point(mount).parents]
        followed = files.follow_into_mount(path)
    except PermissionError:  # A container has closed a directory on the way.
        return []
    return within if followed == path else [followed, *within]
