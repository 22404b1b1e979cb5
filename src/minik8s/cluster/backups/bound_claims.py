"""Finds the bound claims of a cluster and the place of their data, so that a backup can be compared with them."""

import os
from collections.abc import Collection, Iterable, Sequence
from pathlib import Path, PurePosixPath

import msgspec

from minik8s.api.core_v1 import PERSISTENTVOLUMES
from minik8s.api.documents import Document, phase_of
from minik8s.api.volumes import volume_matching
from minik8s.api.volumes.host_path_ties import TIED_NODE
from minik8s.cluster.backups.stored_objects import read_stored_objects
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.linked_mounts import linked_mount_paths
from minik8s.cluster.directory.volume_inventory import HOST_PATHS
from minik8s.kit.linux.node_mounts import (
    READ_ONLY_PATHS,
    is_of_kernel,
    is_within,
    normalized_path,
    without_run_link,
)

NAMED_MAX = 20  # how many claims a message lists


class BoundClaim(msgspec.Struct, frozen=True):
    """A claim that has a volume."""

    name: str  # NAMESPACE/NAME
    volume: str
    data: PurePosixPath | None  # below the cluster's folder; None if it is elsewhere, or if no pod has used it yet
    is_foreign: bool = False  # another machine or another provisioner has its data
    machine_path: str = ""  # a path of the machine outside of the cluster, to which its pods can write

    @property
    def is_own_data(self) -> bool:
        """Whether `data` has nothing else, unlike the folder of a node."""
        return self.data is not None and not self.data.name.startswith(HOST_PATHS)


def bound_claims(volumes: Iterable[Document], nodes: Collection[str], *, has_disks: bool = True) -> set[BoundClaim]:
    """Return the claims of PersistentVolumes.

    `nodes` are the nodes of this machine. `has_disks` is true on the cluster's first machine, which holds the disks.
    """
    claims = set()
    for volume in volumes:
        claim = volume["spec"].get("claimRef")
        if claim and phase_of(volume) == "Bound":
            data = None if _is_on_other_machine(volume, nodes) else data_path(volume, has_disks)
            claims.add(BoundClaim(f"{claim['namespace']}/{claim['name']}", volume["metadata"]["name"], data))
    return claims


def read_bound_claims(cluster: Cluster, directory: Path) -> set[BoundClaim]:
    """Return the bound claims of a running cluster. Raises StoreCallError, ClusterError."""
    if cluster.engine == "fake":
        return set()  # Simulated pods have no files.
    volumes = read_stored_objects(cluster, directory, PERSISTENTVOLUMES)
    folders = list(directory.glob(f"volumes/{HOST_PATHS}*"))
    by_name = {volume["metadata"]["name"]: volume for volume in volumes}
    claims = bound_claims(volumes, cluster.registered_names, has_disks=not cluster.machine)
    return {
        claim if claim.data else _locate(claim, by_name[claim.volume], folders, cluster, directory) for claim in claims
    }


def _locate(
    claim: BoundClaim, volume: Document, folders: Sequence[Path], cluster: Cluster, directory: Path
) -> BoundClaim:
    """Return a claim whose volume no present node has provisioned, with the place of its data."""
    # A node that `up --nodes` has removed leaves its volumes and its folder here.
    if provisioned := data_path(volume, has_disks=False):
        is_here = (directory / provisioned).is_dir()
        return msgspec.structs.replace(claim, data=provisioned if is_here else None, is_foreign=not is_here)
    nodes_with_folder = [cluster.registered_name(folder.name.removeprefix(HOST_PATHS)) for folder in folders]
    path = (volume["spec"].get("hostPath") or volume["spec"].get("local") or {}).get("path")
    if not path or _is_on_other_machine(volume, [*cluster.registered_names, *nodes_with_folder]):
        return msgspec.structs.replace(claim, is_foreign=True)
    place = normalized_path(path)
    if place.is_relative_to(directory / "volumes") and place != directory / "volumes":
        return claim  # It is saved with the other entries of that folder.
    if machine_path := _writable_mounted_path(place, volume, cluster, directory):
        return msgspec.structs.replace(claim, machine_path=machine_path)
    if folder := _node_folder(volume, folders, cluster):
        return msgspec.structs.replace(claim, data=folder)
    if cluster.machine_paths.mount_around(place) or is_within(place, READ_ONLY_PATHS):
        return claim  # Pods can only read it.
    if not place.is_relative_to(directory) and (is_of_kernel(place) or cluster.needs_own_files):
        return msgspec.structs.replace(claim, machine_path=path if os.path.lexists(path) else "")
    # No pod has used the volume on this machine, but one may have on another.
    return msgspec.structs.replace(claim, is_foreign=bool(cluster.advertise_address) or place.is_relative_to(directory))


def _writable_mounted_path(place: Path, volume: Document, cluster: Cluster, directory: Path) -> str:
    """Return the machine's path that a writable mount puts at a volume's place, or within it; "" if none does."""
    for node in cluster.node_names:
        if _is_on_other_machine(volume, [cluster.registered_name(node)]):
            continue
        paths = cluster.paths_of(node)
        for path in map(without_run_link, (place, *linked_mount_paths(place, node, cluster, directory))):
            around = paths.mount_around(path)
            for mount in (mount for mount in paths.mounts if not mount.is_read_only):
                node_path = without_run_link(Path(mount.node_path))
                if mount == around:
                    return str(mount.machine_path / path.relative_to(node_path))
                if node_path.is_relative_to(path):
                    return mount.machine_path
    return ""


def _node_folder(volume: Document, folders: Iterable[Path], cluster: Cluster) -> PurePosixPath | None:
    """Return the folder of the node that keeps the volume's hostPath; None if there is none.

    A path that is in no mount, such as /data, is looked for below the folder of each node, as FOLDER/data.
    """
    path = (volume["spec"].get("hostPath") or volume["spec"].get("local") or {}).get("path")
    if not path:
        return None
    is_mounted = cluster.machine_paths.mount_around(normalized_path(path))
    if not (os.path.lexists(path) if cluster.needs_own_files else is_mounted):
        for folder in folders:
            if os.path.lexists(f"{folder}{os.path.realpath(path)}"):
                return PurePosixPath("volumes", folder.name)
    return None


def join_claim_names(names: Collection[str]) -> str:
    """Return the first names of claims, and how many more there are."""
    more = f", and {len(names) - NAMED_MAX} more" if len(names) > NAMED_MAX else ""
    return ", ".join(sorted(names)[:NAMED_MAX]) + more


def _is_on_other_machine(volume: Document, nodes: Collection[str]) -> bool:
    """Whether a volume belongs to a node of another machine, which may still have its data."""
    required = (volume["spec"].get("nodeAffinity") or {}).get("required") or {}
    hosts: set[str] = set()
    for term in required.get("nodeSelectorTerms") or ():
        for expression in term.get("matchExpressions") or ():
            if expression["key"] == "kubernetes.io/hostname":
                hosts.update(expression.get("values") or ())
    tied_node = (volume["metadata"].get("annotations") or {}).get(TIED_NODE)
    if tied_node and not required:
        hosts.update(tied_node.split(","))
    return bool(hosts) and hosts.isdisjoint(nodes)


def data_path(volume: Document, has_disks: bool) -> PurePosixPath | None:
    """Return the directory of a volume in the cluster's folder; None if it has none."""
    metadata = volume["metadata"]
    spec = volume["spec"]
    if (metadata.get("annotations") or {}).get(volume_matching.PROVISIONED_BY) == volume_matching.LOCAL_DIRECTORY:
        path = (spec.get("local") or {}).get("path", metadata["name"])
        name = volume_matching.local_directory_name(metadata["name"], path)
        return PurePosixPath("volumes", name) if name else None
    source = spec.get("csi") or {}
    if has_disks and source.get("driver") == volume_matching.LOCAL_DISKS:
        return PurePosixPath("disks/volumes", source["volumeHandle"])
    return None
