"""Finds the mounts that a volume reaches through symbolic links, as the kubelet of its node does."""

import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import msgspec

from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.directory.volume_inventory import HOST_PATHS
from minik8s.kit.linux.node_mounts import MachinePaths
from minik8s.kit.linux.privileges import is_namespace_root
from minik8s.kit.process.python_command import PYTHON
from minik8s.node.kubelet.volumes import owned_paths
from minik8s.node.kubelet.volumes.node_files import NodeFiles
from minik8s.node.kubelet.volumes.node_isolation import NodeIsolation
lazy from minik8s.kit.rootless import probe_user_namespaces, run_as_namespace_root

_PROGRAM = f"import sys; from {__name__} import print_paths; print_paths(*sys.argv[1:])"


def linked_mount_paths(path: Path, node: str, cluster: Cluster, directory: Path) -> list[Path]:
    """Return the paths in mounts to which links lead a volume on one of `node_names`, and the mounts within it.

    Raises ClusterError.
    """
    paths = cluster.paths_of(node)
    if not paths.mounts or paths.mount_around(path):
        return []
    with suppress(PermissionError):
        return _follow_links(path, node, paths, directory)
    if is_namespace_root() or probe_user_namespaces.unavailable_reason():
        return []  # The kubelet cannot look there either.

    # A container has closed a directory on the way, which the kubelet enters as root of a user namespace.
    command = [*PYTHON, "-c", _PROGRAM, str(path), node, msgspec.json.encode(paths).decode(), str(directory)]
    with run_as_namespace_root.start(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        output, errors = process.communicate()
    if process.returncode:
        reason = errors.decode(errors="replace").strip().rpartition("\n")[2]
        raise ClusterError(f"cannot follow the links of the hostPath {path} on {node}: {reason}")
    return list(map(Path, msgspec.json.decode(output, type=list[str])))


def print_paths(path: str, node: str, paths_json: str, directory: str) -> None:
    """Print the result of `linked_mount_paths` as JSON, as the program of a process."""
    paths = msgspec.json.decode(paths_json, type=MachinePaths)
    linked = _follow_links(Path(path), node, paths, Path(directory))
    sys.stdout.buffer.write(msgspec.json.encode(list(map(str, linked))))


def _follow_links(path: Path, node: str, paths: MachinePaths, directory: Path) -> list[Path]:
    folder = directory / f"volumes/{HOST_PATHS}{node}"
    files = NodeFiles(directory / f"kubelet-{node}", folder, NodeIsolation(paths=paths))
    own_path = files.own_path(path)
    owned_paths.file_mode(own_path)  # It raises PermissionError if a closed directory may have hidden a link.
    target = Path("/", own_path.relative_to(folder))
    mounted = [Path(mount.node_path) for mount in paths.mounts]
    within = [mount for mount in mounted if target in files.mount_point(mount).parents]
    followed = files.follow_into_mount(path)
    return within if followed == path else [followed, *within]
