"""Where kubelets keep their data: in the cluster's directory, or where `--extra-config kubelet.root-dir` says.

Manifests of CSI drivers mount directories below /var/lib/kubelet, so users choose that directory to
apply them unchanged.
"""

import errno
from collections.abc import Callable, Mapping
from contextlib import suppress
from itertools import chain
from pathlib import Path

from minik8s.cluster.directory import node_record
from minik8s.cluster.directory.cluster import Cluster, load_cluster
from minik8s.cluster.directory.ownership import read_claim, read_deleted_record
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.kit.linux import kernel, mount_propagation
from minik8s.kit.linux.file_trees import Leftover, delete_tree

ROOT_DIR = "kubelet.root-dir"
_OWNER_FILE = "minik8s-cluster"
"""A file in the root directory with the path of the cluster that created the content. Without it, the content may
belong to the kubelet of another program, such as k3s, and is never unmounted or deleted."""
_EARLIER_CONTENT_FILE = "minik8s-kept"
"""A file in the root directory that lists those of `_CONTENT` that were in use before the cluster, one on each line."""
# What a kubelet and the drivers of its node create there. Other files may belong to another program.
_CONTENT = (
    "pods", "plugins", "plugins_registry", "device-plugins", "logs", "container-logs", "host-paths", "images",
    "dra_manager_state",
)  # fmt: skip


def kubelet_directory(directory: Path, name: str, extra_config: Mapping[str, str]) -> Path:
    """Return a kubelet's root directory. `name` is that of its directory in the cluster's."""
    return Path(extra_config.get(ROOT_DIR) or directory / name)


def check_kubelet_directory(extra_config: Mapping[str, str], nodes: int) -> None:
    """Check that the user's root directory suits a machine with this number of kubelets. Raises ClusterError."""
    if not (chosen := extra_config.get(ROOT_DIR)):
        return
    if not Path(chosen).is_absolute():
        raise ClusterError(f"--extra-config {ROOT_DIR}={chosen}: use an absolute path")
    if nodes > 1:
        raise ClusterError(
            f"--extra-config {ROOT_DIR}={chosen}: each kubelet needs a directory of its own: add --nodes 1"
        )


def custom_root_directory(directory: Path) -> Path | None:
    """Return the root directory that the user has chosen for the kubelet of a cluster; None without one."""
    with suppress(ClusterError):
        record = load_cluster(directory) or node_record.load(directory) or read_deleted_record(directory)
        chosen = record.extra_config.get(ROOT_DIR, "") if record else ""
        if Path(chosen).is_absolute() and not (isinstance(record, Cluster) and record.engine == "fake"):
            return Path(chosen)
    return None


def claim_custom_root_directory(directory: Path) -> None:
    """Record that a cluster creates the content of its kubelet's root directory, unless there are pods already.

    Raises OSError.
    """
    root = custom_root_directory(directory)
    if root and not _is_owned_by_cluster(root, directory) and not any((root / "pods").glob("*")):
        root.mkdir(parents=True, exist_ok=True, mode=0o700)
        earlier = [] if (root / _OWNER_FILE).exists() else _folders_with_content(root)
        if earlier:
            (root / _EARLIER_CONTENT_FILE).write_text("\n".join(earlier))
        (root / _OWNER_FILE).write_text(str(directory))


def _folders_with_content(root: Path) -> list[str]:
    return [name for name in _CONTENT if any((root / name).glob("*"))]


def _own_content(root: Path) -> list[Path]:
    earlier = (root / _EARLIER_CONTENT_FILE).read_text().split() if (root / _EARLIER_CONTENT_FILE).exists() else []
    return [root / name for name in _CONTENT if name not in earlier]


def follow_moved_cluster(directory: Path) -> None:
    """Record the new directory of a cluster in its kubelet's root directory. Raises OSError."""
    if (root := custom_root_directory(directory)) and _is_owned_by_cluster(root, directory):
        (root / _OWNER_FILE).write_text(str(directory))


def _is_owned_by_cluster(root: Path, directory: Path) -> bool:
    """Whether the content of a kubelet's root directory belongs to the cluster in `directory`."""
    with suppress(OSError, ClusterError):
        owner = (root / _OWNER_FILE).read_text()
        if owner == str(directory):
            return True
        # A cluster that was moved still owns it. But if a cluster at the old path uses it, this one is only a copy.
        claim = read_claim(directory)
        was_at_owner_path = bool(owner and claim and claim.place == owner)
        return was_at_owner_path and custom_root_directory(Path(owner)) != root
    return False


def unmount_custom_root_volumes(directory: Path) -> None:
    """Unmount the volumes that the stopped kubelet of a cluster has left outside of the cluster's directory.

    Raises OSError.
    """
    if (root := custom_root_directory(directory)) and _is_owned_by_cluster(root, directory):
        for path in _own_content(root):
            kernel.unmount_below(path)
        mount_propagation.stop_propagation(root)


def delete_custom_root_directory(
    directory: Path, delete: Callable[[Path], list[Leftover]] = delete_tree
) -> list[Leftover]:
    """Delete what the kubelet of a cluster has outside of the cluster's directory. Returns what is left of that.

    If anything but mounts is left, the directory stays the cluster's, so that the deletion can be repeated. Raises
    OSError.
    """
    root = custom_root_directory(directory)
    if root is None or not _is_owned_by_cluster(root, directory):
        return []
    leftovers = list(chain.from_iterable(map(delete, _own_content(root))))
    if any(leftover.error.errno != errno.EBUSY for leftover in leftovers):
        return leftovers
    for name in (_OWNER_FILE, _EARLIER_CONTENT_FILE):
        (root / name).unlink(missing_ok=True)
    with suppress(OSError):  # It contains other files.
        root.rmdir()
    return leftovers
