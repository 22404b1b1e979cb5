"""Lists who keeps files on the nodes of a cluster, also while it has no pod, and what it asks of a node. Pure."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from pathlib import Path

import msgspec

from minik8s.api.core_v1 import NodeSelector, PodSpec
from minik8s.api.documents import (
    Document,
    annotations_of,
    controller_of,
    is_active,
    is_terminating,
    name_of,
    namespace_of,
    node_of,
    phase_of,
)
from minik8s.api.volumes.host_path_ties import HOST_KEYS, TIED_NODE
from minik8s.cluster.conversion.used_paths import claim_of, claims_of, pod_spec, used_paths

MIRROR = "kubernetes.io/config.mirror"
_PLACEMENT_FIELDS = ("nodeSelector", "affinity", "tolerations", "topologySpreadConstraints")


class FileUsage(msgspec.Struct, frozen=True, kw_only=True):
    """What the decision knows of the files of a running or stopped cluster."""

    find_data: Callable[[Path], Path | None]  # returns a file with data at or below a path of the machine
    nodes: Sequence[Document] = ()
    pods: Sequence[Document] = ()
    volumes: Sequence[Document] = ()
    workloads: Sequence[Document] = ()  # each with its `kind`
    unknown_paths: Sequence[Path] = ()  # If the objects cannot be read, any pod may write to these.
    restates_nodes: bool = False  # whether the change also restores the stated labels and taints that a Node lacks


class FileUser(msgspec.Struct, frozen=True, kw_only=True):
    """A pod, or what will give files to a later one."""

    name: str
    paths: Sequence[Path]  # the paths of its node to which it writes
    volume_nodes: frozenset[str] | None = None  # the Nodes that have all its volumes; None: any
    volume_selectors: Sequence[NodeSelector] = ()  # the affinities of its volumes, which may select by any label
    node: str = ""  # the Node that it runs on
    can_move: bool = True  # whether it gets a pod on another node if its own is closed to it
    placement: PodSpec | None = None  # None: it may run on any node


def list_file_users(usage: FileUsage) -> list[FileUser]:
    """Return the pods with files, and the workloads and volumes whose files no pod has at present."""
    volumes = {claim_of(volume): volume for volume in usage.volumes if phase_of(volume) == "Bound"}
    users = [FileUser(name="a pod", paths=usage.unknown_paths)]
    taken: set[tuple[str, Path | str]] = set()
    for pod in _pods_first(usage, volumes):
        claims = [claim for claim in claims_of(pod) if claim in volumes]
        own_volumes = [volumes[claim] for claim in claims]
        paths = _written_paths(own_volumes, [pod])
        things: set[tuple[str, Path | str]] = {(namespace_of(pod), path) for path in paths}
        things.update(("", claim) for claim in claims)
        if things and (node_of(pod) or not things <= taken):
            users.append(_user_of(pod, paths, own_volumes, usage))
        taken |= things
    for claim, volume in volumes.items():
        if ("", claim) not in taken:
            users.append(_volume_user(f"the PVC {claim}", _written_paths([volume], []), [volume]))
    return [user for user in users if user.paths or user.volume_nodes]


def is_evicted(pod: Document) -> bool:
    """Whether a drain evicts a pod. Static pods and those of DaemonSets end with their node."""
    owner = controller_of(pod)
    return MIRROR not in annotations_of(pod) and not (owner and owner["kind"] == "DaemonSet")


def nodes_of_volume(volume: Document) -> set[str]:
    """Return the names of the nodes to which a PersistentVolume is confined."""
    required = _required_affinity(volume)
    nodes: set[str] = set()
    for term in required.get("nodeSelectorTerms") or ():
        for expression in [*(term.get("matchExpressions") or []), *(term.get("matchFields") or [])]:
            if expression["key"] in HOST_KEYS and expression["operator"] == "In":
                nodes.update(expression["values"])
    if not required and (tied := annotations_of(volume).get(TIED_NODE)):
        nodes.update(tied.split(","))
    return nodes


def _pods_first(usage: FileUsage, bound_claims: Collection[str]) -> Iterator[Document]:
    """Yield the pods that have a node, each workload in the form of a pod, and then the other pods."""
    pods = [pod | {"kind": "pod"} for pod in usage.pods if is_active(pod)]
    yield from (pod for pod in pods if node_of(pod))
    for workload in usage.workloads:
        if not is_terminating(workload):
            metadata = workload["metadata"] | {"ownerReferences": [{"kind": workload["kind"], "controller": True}]}
            for spec in _pod_specs(workload, bound_claims):
                yield {"kind": workload["kind"], "metadata": metadata, "spec": spec}
    yield from (pod for pod in pods if not node_of(pod))


def _pod_specs(workload: Document, bound_claims: Collection[str]) -> list[Document]:
    """Return the spec of a workload's pods. A StatefulSet has one for each ordinal that has claims."""
    spec = pod_spec(workload)
    volumes_by_ordinal: dict[str, list[Document]] = defaultdict(list)
    for template in workload["spec"].get("volumeClaimTemplates") or ():
        volume = (template.get("metadata") or {}).get("name", "")
        stem = f"{volume}-{name_of(workload)}-"
        for claim in bound_claims:
            ordinal = claim.removeprefix(f"{namespace_of(workload)}/{stem}")
            if ordinal.isdigit():
                source = {"claimName": stem + ordinal}
                volumes_by_ordinal[ordinal].append({"name": volume, "persistentVolumeClaim": source})
    shared = spec.get("volumes") or []
    return [spec | {"volumes": [*shared, *own]} for own in volumes_by_ordinal.values()] or [spec]


def _user_of(pod: Document, paths: list[Path], volumes: Sequence[Document], usage: FileUsage) -> FileUser:
    placement = {field: pod["spec"][field] for field in _PLACEMENT_FIELDS if field in pod["spec"]}
    if node_of(pod) and (pod["kind"] != "pod" or any(_gives_node_to(workload, pod) for workload in usage.workloads)):
        placement["nodeName"] = node_of(pod)
    return msgspec.structs.replace(
        _volume_user(f"{pod['kind']} {namespace_of(pod)}/{name_of(pod)}", paths, volumes),
        node=node_of(pod),
        can_move=is_evicted(pod) and controller_of(pod) is not None,
        placement=msgspec.convert(placement | {"containers": []}, PodSpec),
    )


def _gives_node_to(workload: Document, pod: Document) -> bool:
    """Whether a pod is of a workload whose template has its `nodeName`."""
    if namespace_of(workload) != namespace_of(pod) or pod_spec(workload).get("nodeName") != node_of(pod):
        return False
    owner = controller_of(pod)
    # A Deployment's ReplicaSet and a CronJob's Job have its name and one suffix.
    return owner is not None and name_of(workload) in (owner["name"], owner["name"].rpartition("-")[0])


def _volume_user(name: str, paths: list[Path], volumes: Sequence[Document]) -> FileUser:
    selectors = [msgspec.convert(required, NodeSelector) for required in map(_required_affinity, volumes) if required]
    return FileUser(name=name, paths=paths, volume_nodes=_volume_nodes(volumes), volume_selectors=selectors)


def _required_affinity(volume: Document) -> Document:
    return (volume["spec"].get("nodeAffinity") or {}).get("required") or {}


def _written_paths(volumes: Sequence[Document], pods: Sequence[Document]) -> list[Path]:
    return [use.path for use in used_paths(volumes, pods) if use.is_written]


def _volume_nodes(volumes: Sequence[Document]) -> frozenset[str] | None:
    confined = [frozenset(nodes) for nodes in map(nodes_of_volume, volumes) if nodes]
    return frozenset.intersection(*confined) if confined else None
