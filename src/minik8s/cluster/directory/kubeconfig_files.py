"""Chooses the kubeconfig file that has the context of a cluster."""

import os
import stat
from contextlib import suppress
from pathlib import Path

from minik8s.client.blocking.kubeconfig import read_file, user_kubeconfig_path
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.node.kubelet.volumes.mount_points import is_mount_point


def check_context_can_be_selected(requested: str, existing: Cluster | None) -> None:
    """Raise ClusterError if kubectl would stay on its present cluster after a start with this --kubeconfig.

    A device such as /dev/null selects no cluster. Raises KubeconfigError if there is no home directory, or if the file
    is no kubeconfig.
    """
    named = requested or (existing.kubeconfig if existing else "")
    file = Path(named) if named else user_kubeconfig_path()
    if is_read_only(file) and not file.is_char_device():
        raise ClusterError(
            f"{file} is read-only or a mounted file, so kubectl would stay on its current context, and nothing was "
            "changed. Give --kubeconfig FILE, or set KUBECONFIG to a file that can be written"
        )
    with suppress(OSError):  # Writing it reports the error.
        if file.is_file():
            read_file(file, is_for_editing=True)


def kubeconfig_path(cluster: Cluster, directory: Path) -> Path:
    """Return the requested file, or one in the cluster's directory if that is read-only. Raises KubeconfigError."""
    requested = requested_kubeconfig_path(cluster)
    return directory / "kubeconfig" if is_read_only(requested) else requested


def kubeconfig_flag(cluster: Cluster, directory: Path) -> str:
    """Return the --kubeconfig with which kubectl finds the context; "" if it needs none. Raises KubeconfigError."""
    file = kubeconfig_path(cluster, directory)
    return str(file) if file != requested_kubeconfig_path(cluster) and file.exists() else cluster.kubeconfig


def requested_kubeconfig_path(cluster: Cluster) -> Path:
    """Return the file of --kubeconfig, or else the user's. Raises KubeconfigError."""
    return Path(cluster.kubeconfig) if cluster.kubeconfig else user_kubeconfig_path()


def is_read_only(file: Path) -> bool:
    """Whether a file must not be replaced, or cannot, as it is mounted. Its mode counts for root, too."""
    try:
        mode = file.stat().st_mode
    except OSError:
        return False  # It is created, or writing it reports the error.
    is_replaceable = os.access(file, os.W_OK) and os.access(file.resolve().parent, os.W_OK) and not is_mount_point(file)
    return stat.S_ISCHR(mode) or stat.S_ISFIFO(mode) or not mode & 0o222 or not is_replaceable
