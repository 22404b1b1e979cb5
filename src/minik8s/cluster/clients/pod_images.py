"""Reads which images the pods of a cluster name, so that `minik8s image prune` keeps them."""

from pathlib import Path

from minik8s.api.core_v1 import PODS
from minik8s.cluster.clients.api import API_FAILURES, admin_api
from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.directory.cluster_lock import check_runs_nowhere_else
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.processes.supervisor_state import is_running


def read_pod_images(directory: Path) -> set[str]:
    """Return the images of all containers and volumes; none if no cluster runs there. Raises ClusterError."""
    cluster = load_cluster(directory)
    check_runs_nowhere_else(directory)
    if cluster is None or not is_running(directory):
        return set()
    try:
        pods = admin_api(cluster, directory).get(PODS.path(), timeout_s=30.0)["items"]
    except API_FAILURES as error:
        raise ClusterError(f"cannot find out which images pods use: {error}") from error
    names: set[str] = set()
    for pod in pods:
        for field in ("initContainers", "containers", "ephemeralContainers"):
            names.update(container.get("image", "") for container in pod["spec"].get(field) or ())
        names.update((volume.get("image") or {}).get("reference", "") for volume in pod["spec"].get("volumes") or ())
    return names
