"""Finds the hostPath volumes that pods write on other machines, and that a backup therefore cannot have."""

from collections.abc import Collection, Iterable
from pathlib import Path
from typing import NamedTuple

from minik8s.api.core_v1 import NODES, PODS
from minik8s.api.documents import Document, name_of, namespace_of, spec_of
from minik8s.cluster.backups.stored_objects import read_stored_objects
from minik8s.cluster.directory.cluster import Cluster
from minik8s.kit.linux.node_mounts import is_always_on_machine, is_within, normalized_path

# Drivers and log collectors write there, but what they write belongs to one run of the node.
_TRANSIENT_PATHS = ("/run", "/var/run", "/dev/shm", "/var/log", "/var/lib/kubelet")  # noqa: S108
_TYPES_WITHOUT_DATA = ("Socket", "CharDevice")


class RemoteHostPath(NamedTuple):
    """A path of another machine to which a pod can write."""

    node: str
    path: str
    pod: str  # NAMESPACE/NAME


def read_remote_host_paths(cluster: Cluster, directory: Path, skipped_nodes: Collection[str]) -> list[RemoteHostPath]:
    """Return those of a running cluster. Raises StoreCallError, ClusterError."""
    if cluster.engine == "fake":
        return []  # Simulated pods have no files.
    nodes = set(map(name_of, read_stored_objects(cluster, directory, NODES)))
    nodes -= {*cluster.registered_names, *skipped_nodes}
    return written_host_paths(read_stored_objects(cluster, directory, PODS), nodes) if nodes else []


def written_host_paths(pods: Iterable[Document], nodes: Collection[str]) -> list[RemoteHostPath]:
    """Return the hostPaths with data of the pods on `nodes`, sorted. Those of a pod that has ended count, too."""
    paths = []
    for pod in pods:
        spec = spec_of(pod)
        if spec.get("nodeName") not in nodes:
            continue
        containers = [*spec["containers"], *(spec.get("initContainers") or [])]
        mounts = [mount for container in containers for mount in container.get("volumeMounts") or ()]
        written = {mount["name"] for mount in mounts if not mount.get("readOnly")}
        for volume in spec.get("volumes") or ():
            source = volume.get("hostPath")
            if source and volume["name"] in written and _has_data(source):
                paths.append(RemoteHostPath(spec["nodeName"], source["path"], f"{namespace_of(pod)}/{name_of(pod)}"))
    return sorted(paths)


def _has_data(host_path: Document) -> bool:
    path = normalized_path(host_path["path"])
    is_of_system = is_always_on_machine(path) or is_within(path, _TRANSIENT_PATHS)
    return not is_of_system and host_path.get("type") not in _TYPES_WITHOUT_DATA
