"""Collects the paths of nodes that a cluster's volumes and workloads use, and whether they write to them. Pure."""

from collections.abc import Iterable, Iterator
from pathlib import Path

import msgspec

from minik8s.api.documents import Document
from minik8s.api.volumes import volume_matching
from minik8s.kit.linux.node_mounts import normalized_path

_CONTAINER_FIELDS = ("initContainers", "containers", "ephemeralContainers")


class PathUse(msgspec.Struct, frozen=True, kw_only=True):
    """One hostPath or local path."""

    path: Path
    is_written: bool
    volume: str = ""  # the name of its PersistentVolume; "": a pod has it itself
    is_created_again: bool = False  # Its type asks for a new one whenever it is missing.


def used_paths(volumes: Iterable[Document], workloads: Iterable[Document]) -> list[PathUse]:
    """Return the uses by these PersistentVolumes, and by pods and the objects with a template of pods."""
    uses = []
    writes_by_claim: dict[str, list[bool]] = {}
    for workload in workloads:
        spec = pod_spec(workload)
        for volume in spec.get("volumes") or ():
            is_written = _is_written(volume["name"], spec)
            if source := volume.get("hostPath"):
                is_created = source.get("type") in (None, "", "DirectoryOrCreate", "FileOrCreate")
                path = normalized_path(source["path"])
                uses.append(PathUse(path=path, is_written=is_written, is_created_again=is_created))
            elif source := volume.get("persistentVolumeClaim"):
                claim = f"{workload['metadata']['namespace']}/{source['claimName']}"
                writes_by_claim.setdefault(claim, []).append(is_written and not source.get("readOnly"))

    for volume in volumes:
        if path_ := path_of_volume(volume):
            spec = volume["spec"]
            writes = writes_by_claim.get(claim_of(volume)) or [spec.get("accessModes") != ["ReadOnlyMany"]]
            use = PathUse(
                path=path_,
                is_written=any(writes) or spec.get("persistentVolumeReclaimPolicy") == "Recycle",
                volume=volume["metadata"]["name"],
                is_created_again=((spec.get("hostPath") or {}).get("type") or "").endswith("OrCreate"),
            )
            uses.append(use)
    return uses


def path_of_volume(volume: Document) -> Path | None:
    """Return the hostPath or local path of a PersistentVolume; None if it has none, or is one of the default class."""
    annotations = volume["metadata"].get("annotations") or {}
    source = volume["spec"].get("hostPath") or volume["spec"].get("local")
    if not source or annotations.get(volume_matching.PROVISIONED_BY) == volume_matching.LOCAL_DIRECTORY:
        return None
    return normalized_path(source["path"])


def claim_of(volume: Document) -> str:
    """Return NAMESPACE/NAME of the claim of a PersistentVolume; "" if it has none."""
    claim = volume["spec"].get("claimRef")
    return f"{claim.get('namespace')}/{claim.get('name')}" if claim else ""


def claims_of(pod: Document) -> Iterator[str]:
    """Yield NAMESPACE/NAME of each claim of a pod."""
    metadata = pod["metadata"]
    for volume in pod["spec"].get("volumes") or ():
        if source := volume.get("persistentVolumeClaim"):
            yield f"{metadata['namespace']}/{source['claimName']}"
        elif volume.get("ephemeral"):
            yield f"{metadata['namespace']}/{metadata['name']}-{volume['name']}"


def pod_spec(workload: Document) -> Document:
    """Return the spec of a pod, or that in the template of another object."""
    spec: Document = workload if "template" in workload else workload.get("spec") or {}
    for field in ("jobTemplate", "template"):
        if field in spec:
            spec = spec[field].get("spec") or {}
    return spec


def _is_written(volume: str, spec: Document) -> bool:
    for field in _CONTAINER_FIELDS:
        for container in spec.get(field) or ():
            uses = [*(container.get("volumeMounts") or []), *(container.get("volumeDevices") or [])]
            if any(use["name"] == volume and not use.get("readOnly") for use in uses):
                return True
    return False
