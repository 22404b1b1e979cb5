"""Reads what the pods and volumes of a cluster use, as far as a change can take it away."""

import os
from collections.abc import Callable, Iterator, Sequence
from functools import cache
from pathlib import Path
from typing import Any

import msgspec

from minik8s.api.apps_v1 import DAEMONSETS, DEPLOYMENTS, STATEFULSETS
from minik8s.api.batch_v1 import CRONJOBS
from minik8s.api.core_v1 import NODES, PERSISTENTVOLUMES, PODS
from minik8s.api.documents import Document, node_of
from minik8s.api.kind import Kind
from minik8s.client.blocking.rest import RestClient, list_pages
from minik8s.cluster.changes.file_users import FileUsage
from minik8s.cluster.changes.node_patches import evicting_taints
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.kubelet_directories import kubelet_directory
from minik8s.cluster.directory.volume_inventory import HOST_PATHS
from minik8s.kit.linux.node_mounts import without_run_link

_WORKLOADS = (DEPLOYMENTS, STATEFULSETS, DAEMONSETS, CRONJOBS)  # Old ReplicaSets and Jobs get no further pods.


class RunningCluster(msgspec.Struct, frozen=True, kw_only=True):
    """What the decision knows of a running cluster. The objects are only read if the change can concern them."""

    takes_changes: bool = True  # whether its supervisor and its components are of this release
    can_add_networks: bool = True  # False after an upgrade from a release that could not
    port_error: str = ""  # why a new published port cannot be opened
    restated_nodes: Sequence[Document] = ()  # the Nodes, if a file states their labels and taints
    pods: Sequence[Document] = ()
    volumes: Sequence[Document] = ()
    node_files: dict[str, Path] = {}  # by the name of a Node that goes: a file in one of its own hostPaths
    filled_empty_dirs: frozenset[tuple[str, str]] = frozenset()  # where pods are evicted: their UID, the volume's name
    covered_files: dict[str, dict[Path, Path]] = {}  # by `node_names`, and path of a new mount: a node's own file there


def can_take_files_away(stored: Cluster, wanted: Cluster) -> bool:
    """Whether a node goes, or the mounts of one change."""
    if wanted.nodes < stored.nodes or stored.machine_paths != wanted.machine_paths:
        return True
    return any(stored.settings_of(node).mounts != wanted.settings_of(node).mounts for node in stored.node_names)


def can_part_pods_from_files(stored: Cluster, wanted: Cluster, *, restates_nodes: bool) -> bool:
    """Whether files can go, or the nodes, labels and taints can change that lead pods to them."""
    if stored.engine == "fake" or stored.needs_own_files:
        return False
    if restates_nodes and any(
        settings.labels or settings.taints for settings in map(wanted.settings_of, wanted.node_names)
    ):
        return True  # A client may have removed one that now comes back.
    is_restated = any(stored.settings_of(node) != wanted.settings_of(node) for node in stored.node_names)
    return is_restated or wanted.nodes > stored.nodes or can_take_files_away(stored, wanted)


def read_file_usage(list_kind: Callable[[Kind[Any]], list[Document]]) -> FileUsage:
    """Return the objects that `list_kind` reads from the API or the store. Raises what it raises."""
    return FileUsage(
        find_data=cache(_first_data),
        nodes=list_kind(NODES),
        pods=list_kind(PODS),
        volumes=list_kind(PERSISTENTVOLUMES),
        workloads=[workload | {"kind": kind.name} for kind in _WORKLOADS for workload in list_kind(kind)],
    )


def assume_file_usage(stored: Cluster, wanted: Cluster, directory: Path) -> FileUsage:
    """Return the usage of a cluster whose objects cannot be read: pods may need any mount, and what nodes have."""
    paths = {
        Path(mount.node_path) for each in (stored, wanted) for node in each.node_names for mount in each.mounts_of(node)
    }
    for node in stored.node_names[wanted.nodes :]:
        root = directory / f"volumes/{HOST_PATHS}{node}"
        paths.update("/" / file.relative_to(root).parent for file in _files(root))
    return FileUsage(find_data=cache(_first_data), unknown_paths=sorted({*paths, *map(Path, wanted.own_paths)}))


def with_usage(
    running: RunningCluster, api: RestClient, stored: Cluster, wanted: Cluster, directory: Path
) -> RunningCluster:
    """Add the pods, volumes and files, if the change evicts pods or can take files away. Raises API_FAILURES."""
    leaving = {stored.registered_name(node): node for node in stored.node_names[wanted.nodes :]}
    evicting = leaving | {name: stored.local_name(name) for name in evicting_taints(running.restated_nodes, wanted)}
    if not (evicting or can_take_files_away(stored, wanted)):
        return running
    pods = list_objects(api, PODS.path())
    filled: set[tuple[str, str]] = set()
    for pod in pods:
        if node := evicting.get(node_of(pod)):
            kubelet = kubelet_directory(directory, f"kubelet-{node}", stored.extra_config)
            filled.update(_filled_empty_dirs(pod, kubelet))
    files = {name: _first_data(directory / f"volumes/{HOST_PATHS}{node}") for name, node in leaving.items()}
    return msgspec.structs.replace(
        running,
        pods=pods,
        volumes=list_objects(api, PERSISTENTVOLUMES.path()),
        node_files={name: file for name, file in files.items() if file},
        filled_empty_dirs=frozenset(filled),
        covered_files={
            node: dict(_covered_files(node, stored, wanted, directory)) for node in stored.node_names[: wanted.nodes]
        },
    )


def list_nodes(api: RestClient) -> list[Document]:
    """Return all Nodes. Raises API_FAILURES."""
    return list_objects(api, NODES.path())


def list_objects(api: RestClient, path: str, **query: str) -> list[Document]:
    """Return the objects of all pages of a list. Raises API_FAILURES."""
    return [item for page in list_pages(api.get, path, 500, **query) for item in page["items"]]


def _covered_files(node: str, stored: Cluster, wanted: Cluster, directory: Path) -> Iterator[tuple[Path, Path]]:
    for mount in wanted.mounts_of(node):
        path = Path(mount.node_path)
        if stored.paths_of(node).mount_around(path) is None:
            own = directory / f"volumes/{HOST_PATHS}{node}" / without_run_link(path).relative_to("/")
            if file := _first_data(own):
                yield path, file


def _filled_empty_dirs(pod: Document, kubelet: Path) -> Iterator[tuple[str, str]]:
    uid = pod["metadata"]["uid"]
    for volume in pod["spec"].get("volumes") or ():
        if "emptyDir" not in volume:
            continue
        folder = kubelet / "pods" / uid / "volumes/kubernetes.io~empty-dir" / volume["name"]
        is_in_memory = bool((volume["emptyDir"] or {}).get("medium"))  # Only its node sees the files.
        if (is_in_memory and os.path.lexists(folder)) or _first_file(folder):
            yield uid, volume["name"]


def _first_file(folder: Path) -> Path | None:
    return next(_files(folder), None)


def _first_data(path: Path) -> Path | None:
    """As `_first_file`, but the path may be a file, and empty files such as .gitkeep do not count."""
    for file in [path] if os.path.isfile(path) else _files(path):  # noqa: PTH113
        try:
            if file.stat().st_size or file.is_dir():
                return file
        except PermissionError:
            return file
        except OSError:
            continue  # A pod has deleted it.
    return None


def _files(folder: Path) -> Iterator[Path]:
    """Yield the files in a tree, and then the directories that cannot be read and so may have some."""
    unreadable: list[OSError] = []
    for parent, _, names in folder.walk(on_error=unreadable.append):
        for name in names:
            if os.path.isfile(parent / name) and not os.path.islink(parent / name):  # noqa: PTH113, PTH114
                yield parent / name
    yield from (Path(error.filename) for error in unreadable if isinstance(error, PermissionError))
