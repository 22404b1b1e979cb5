"""Decides the annotations of stored hostPath volumes whose place no release has recorded. It only reads files."""

import os
from collections.abc import Sequence
from datetime import datetime
from pathlib import Path

from minik8s.api.documents import Document, name_of, node_of
from minik8s.api.volumes.host_path_ties import TIED_NODE, UNRECORDED
from minik8s.cluster.conversion.used_paths import claim_of, claims_of, path_of_volume
from minik8s.cluster.directory.volume_inventory import HOST_PATHS
from minik8s.kit.linux.node_mounts import MachinePaths, overlap
from minik8s.node.kubelet.volumes import earlier_homes
from minik8s.node.kubelet.volumes.node_files import has_files


def stored_annotations(
    volumes: Sequence[Document], pods: Sequence[Document], directory: Path, machine_paths: MachinePaths
) -> dict[str, dict[str, str]]:
    """Return the annotations to add, by the name of the volume. Raises ContainerConfigError or OSError."""
    folders = sorted(directory.glob(f"volumes/{HOST_PATHS}*"))
    records = earlier_homes.read_records(folders)
    recorded_since_s = earlier_homes.recorded_since_s(directory, records.values())
    recorded = {(record.name, Path(record.path)) for record in records.values()}
    paths = {}
    for volume in volumes:
        if (path := path_of_volume(volume)) and not machine_paths.is_same_on_all_nodes(path):
            paths[name_of(volume)] = Path(os.path.realpath(path))

    annotations = {}
    for volume in volumes:
        name = name_of(volume)
        if name not in paths or (name, paths[name]) in recorded:
            continue
        path = paths[name]
        is_old = datetime.fromisoformat(volume["metadata"]["creationTimestamp"]).timestamp() <= recorded_since_s
        added = {UNRECORDED: "true"} if is_old else {}
        is_marked = is_old and earlier_homes.marked_folders(folders, path)  # Every node then mounts the same files.
        if "hostPath" in volume["spec"] and not volume["spec"].get("nodeAffinity") and not is_marked:
            of_others = [other for other_name, other in (*paths.items(), *recorded) if other_name != name]
            is_contested = any(overlap(path, other) for other in of_others)
            nodes = _nodes_with_files(folders, path)
            if is_contested:  # Some of the files are another volume's, so only its pods show which are its own.
                nodes = _nodes_of_pods(volume, pods) or (nodes if is_old and claim_of(volume) else [])
            if nodes:
                added[TIED_NODE] = ",".join(nodes)
        if added:
            annotations[name] = added
    return annotations


def _nodes_with_files(folders: Sequence[Path], path: Path) -> list[str]:
    with_files = [folder for folder in folders if has_files(folder / path.relative_to("/"))]
    return [folder.name.removeprefix(HOST_PATHS) for folder in with_files if folder.match(f"{HOST_PATHS}node-*")]


def _nodes_of_pods(volume: Document, pods: Sequence[Document]) -> list[str]:
    return sorted({node_of(pod) for pod in pods if node_of(pod) and claim_of(volume) in claims_of(pod)})
