"""Refuses the changes of a running cluster that would take data or files away from pods. Pure."""

from collections.abc import Iterator, Sequence
from pathlib import Path

import msgspec

from minik8s.api.core_v1 import Taint, Toleration
from minik8s.api.documents import (
    Document,
    annotations_of,
    controller_of,
    has_ended,
    is_terminating,
    name_of,
    namespace_of,
    node_of,
)
from minik8s.api.nodes.taints import tolerates
from minik8s.cluster.changes.file_users import MIRROR, is_evicted, nodes_of_volume
from minik8s.cluster.changes.node_patches import evicting_taints
from minik8s.cluster.changes.usage import RunningCluster
from minik8s.cluster.conversion.used_paths import claim_of, claims_of, path_of_volume, used_paths
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.record import NodeTaint
from minik8s.kit.linux.node_mounts import MachinePaths, NodeMount, overlap, without_run_link
from minik8s.kit.process.advice import advised_command

_RELEASE = "First delete the pod, or remove the volume from its workload"


def node_refusals(stored: Cluster, wanted: Cluster, directory: Path, running: RunningCluster) -> Iterator[str]:
    """Yield the reasons why a node cannot go, each with its way out."""
    names = stored.registered_names[wanted.nodes :]
    leaving = set(names)
    for name in names:
        for reason in _reasons_to_stay(name, leaving, directory, running):
            yield f"node {name} cannot be removed: {reason}"


def _reasons_to_stay(node: str, leaving: set[str], directory: Path, running: RunningCluster) -> Iterator[str]:
    keeping = f"or remove the node after {advised_command(directory, 'down')}, which keeps its files for its return"
    for volume in running.volumes:
        nodes = nodes_of_volume(volume)
        if (claim := claim_of(volume)) and node in nodes and nodes <= leaving:
            yield (
                f"it has the volume {name_of(volume)} of the PVC {claim}. Delete both when you have saved their "
                f"files, {keeping}"
            )
    if file := running.node_files.get(node):
        yield f"its hostPath volumes have files, such as {file}. Move or delete them, {keeping}"

    for pod in running.pods:
        if node_of(pod) == node:
            yield from _eviction_losses(pod, running)


def taint_refusals(wanted: Cluster, running: RunningCluster) -> Iterator[str]:
    """Yield a refusal for each new taint that would evict a pod which a drain would not."""
    for pod, taint in taint_evictions(running.pods, running.restated_nodes, wanted):
        for loss in _eviction_losses(pod, running):
            yield f"node {node_of(pod)} cannot get the taint {taint}: {loss}"


def taint_evictions(
    pods: Sequence[Document], nodes: Sequence[Document], wanted: Cluster
) -> Iterator[tuple[Document, NodeTaint]]:
    """Yield each pod that a new taint of its node would evict, with that taint."""
    taints = evicting_taints(nodes, wanted)
    for pod in pods:
        for taint in taints.get(node_of(pod), ()):
            if not (has_ended(pod) or _tolerates_for_ever(pod, taint)):
                yield pod, taint


def _tolerates_for_ever(pod: Document, stated: NodeTaint) -> bool:
    taint = Taint(key=stated.key, value=stated.value, effect=stated.effect)
    tolerations = msgspec.convert(pod["spec"].get("tolerations") or [], list[Toleration])
    first = next((toleration for toleration in tolerations if tolerates(toleration, taint)), None)
    return first is not None and first.tolerationSeconds is None


def _eviction_losses(pod: Document, running: RunningCluster) -> Iterator[str]:
    if not is_evicted(pod) or has_ended(pod) or is_terminating(pod):
        return
    uid = pod["metadata"]["uid"]
    if filled := sorted(name for owner, name in running.filled_empty_dirs if owner == uid):
        yield (
            f"pod {_key_of(pod)} keeps data in the emptyDir {filled[0]}. To give that up, first run kubectl drain "
            f"{node_of(pod)} --ignore-daemonsets --delete-emptydir-data"
        )
    if controller_of(pod) is None:
        yield f"pod {_key_of(pod)} has no controller that would create it on another node. Delete it first"


def mount_refusals(stored: Cluster, wanted: Cluster, running: RunningCluster) -> Iterator[str]:
    """Yield a refusal for each mount that a pod would lose, and for each new one that would cover its files."""
    nodes = dict(zip(stored.registered_names, stored.node_names, strict=True))
    users: dict[NodeMount, set[str]] = {}
    covered: dict[Path, set[str]] = {}
    for pod in running.pods:
        if has_ended(pod) or MIRROR in annotations_of(pod) or not (node := nodes.get(node_of(pod))):
            continue
        for path in _host_paths(pod, running.volumes):
            for next_node in _next_nodes(pod, node, wanted):
                for mount in _lost_mounts(path, stored.paths_of(node), wanted.paths_of(next_node)):
                    users.setdefault(mount, set()).add(_key_of(pod))
            for place, file in running.covered_files.get(node, {}).items():
                if overlap(place, path):
                    covered.setdefault(file, set()).add(_key_of(pod))
    for mount, pods in users.items():
        yield f"the mount {mount} cannot be removed or changed: it is used by pod {', '.join(sorted(pods))}. {_RELEASE}"
    for file, pods in covered.items():
        yield f"a new mount would hide files of pod {', '.join(sorted(pods))}, such as {file}. {_RELEASE}"


def _next_nodes(pod: Document, node: str, wanted: Cluster) -> list[str]:
    """Return the nodes on which a pod, or the one that replaces it, can run after the change."""
    if node in wanted.node_names:
        return [node]
    if not is_evicted(pod):
        return []
    return [other for other in wanted.node_names if not _is_kept_away(pod, wanted.settings_of(other).taints)]


def _is_kept_away(pod: Document, taints: Sequence[NodeTaint]) -> bool:
    """Whether a pod has no toleration that could match one of the taints that bind the scheduler."""
    keys = {toleration.get("key") or "" for toleration in pod["spec"].get("tolerations") or ()}
    return any(taint.effect != "PreferNoSchedule" and keys.isdisjoint({"", taint.key}) for taint in taints)


def _lost_mounts(path: Path, old: MachinePaths, new: MachinePaths) -> Iterator[NodeMount]:
    """Yield the mounts around and within a pod's hostPath that it would not get again."""
    inner = [Path(mount.node_path) for mount in old.mounts]
    for place in (path, *(place for place in inner if without_run_link(path) in without_run_link(place).parents)):
        before, after = old.mount_around(place), new.mount_around(place)
        if before and (after is None or _source(place, before) != _source(place, after)):
            yield before


def _source(path: Path, mount: NodeMount) -> tuple[Path, bool]:
    """Return the machine's path for one within a mount, and whether it is read-only."""
    relative = without_run_link(path).relative_to(without_run_link(Path(mount.node_path)))
    return mount.machine_path / relative, mount.is_read_only


def _host_paths(pod: Document, volumes: Sequence[Document]) -> Iterator[Path]:
    for use in used_paths([], [pod]):
        # A monitor such as node-exporter reads the whole node, and needs no mount of it.
        if use.is_written or use.path != Path("/"):
            yield use.path
    claims = set(claims_of(pod))
    for volume in volumes if claims else ():
        if claim_of(volume) in claims and (path := path_of_volume(volume)):
            yield path


def _key_of(pod: Document) -> str:
    return f"{namespace_of(pod)}/{name_of(pod)}"
