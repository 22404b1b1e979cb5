"""What `minik8s restore` tells of a restored cluster that differs from the saved one: its name, and lost volumes."""

import http.client
import shlex
from collections.abc import Collection, Iterable
from pathlib import Path

from minik8s.api.documents import Document
from minik8s.api.volumes import volume_matching
from minik8s.cluster.clients.api import ApiClient
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster

_NAMED_MAX = 20


def name_note(saved_name: str, name: str, data_dir: Path | None) -> str:
    """Return how to get the name that the cluster has in the backup.

    The command names a chosen `data_dir`. Without it, it would delete another cluster of this name.
    """
    place = f" --data-dir {shlex.quote(str(data_dir.absolute()))}" if data_dir else ""
    return (
        f"the backup is of the cluster {saved_name}, and this one is called {name}. To keep the name, run "
        f"minik8s down --name {name}{place} --delete, and restore it with --name {saved_name}"
    )


def lost_volume_notes(cluster: Cluster, directory: Path) -> list[str]:
    """Return the lines that name the claims without data in a running cluster, and the way out."""
    if cluster.engine == "fake":
        return []  # Simulated pods mount nothing.
    api = ApiClient(cluster.api_url, ClusterCertificates(cluster, directory / "pki").admin_identity())
    try:
        volumes = api.get("/api/v1/persistentvolumes", timeout_s=30.0)["items"]
    except (OSError, http.client.HTTPException) as error:
        return [f"warning: cannot check whether the claims have their data: {error}"]
    claims = claims_without_data(volumes, directory, cluster.node_names)
    if not claims:
        return []
    more = f", and {len(claims) - _NAMED_MAX} more" if len(claims) > _NAMED_MAX else ""
    return [
        f"warning: the backup has no data for these claims, so their pods do not start on this machine: "
        f"{', '.join(claims[:_NAMED_MAX])}{more}",
        "restore a backup that was made with --volumes. Or, for an empty volume, delete the claim and its pods: a "
        "StatefulSet creates both again, and other claims you apply again",
    ]


def claims_without_data(volumes: Iterable[Document], directory: Path, nodes: Collection[str]) -> list[str]:
    """Return NAMESPACE/NAME of the claims whose volumes the directory lacks. `nodes` are those of this machine."""
    claims = []
    for volume in volumes:
        claim = volume["spec"].get("claimRef")
        is_bound = (volume.get("status") or {}).get("phase") == "Bound"
        path = _data_path(volume, directory)
        if claim and is_bound and path and not path.exists() and not _is_on_other_machine(volume, nodes):
            claims.append(f"{claim['namespace']}/{claim['name']}")
    return sorted(claims)


def _is_on_other_machine(volume: Document, nodes: Collection[str]) -> bool:
    """Whether a volume belongs to a node of another machine, which may still have its data."""
    required = (volume["spec"].get("nodeAffinity") or {}).get("required") or {}
    hosts: set[str] = set()
    for term in required.get("nodeSelectorTerms") or ():
        for expression in term.get("matchExpressions") or ():
            if expression["key"] == "kubernetes.io/hostname":
                hosts.update(expression.get("values") or ())
    return bool(hosts) and hosts.isdisjoint(nodes)


def _data_path(volume: Document, directory: Path) -> Path | None:
    """Return where the data of a volume is; None if another provisioner keeps it."""
    metadata = volume["metadata"]
    name: str = metadata["name"]
    if (metadata.get("annotations") or {}).get(volume_matching.PROVISIONED_BY) == volume_matching.LOCAL_DIRECTORY:
        return directory / "volumes" / name
    source = volume["spec"].get("csi") or {}
    if source.get("driver") == volume_matching.LOCAL_DISKS:
        return directory / "disks" / "volumes" / str(source["volumeHandle"])
    return None
