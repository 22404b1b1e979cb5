"""Invents the claims that started pods use, and the volumes of bound claims, if the source does not have them."""

from minik8s.api.documents import Document, all_items, has_ended, name_of, namespace_of, node_of, phase_of
from minik8s.api.nodes.simulation import DISKS
from minik8s.api.volumes.volume_matching import BIND_COMPLETED
from minik8s.tools.cluster_copy.documents import claim_names_of
from minik8s.tools.cluster_copy.draft import CopyDraft

_UNKNOWN_VOLUME: Document = {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteMany"]}
_NAME_CHARS_MAX = 253


def invent_missing_volumes(draft: CopyDraft) -> None:
    """Invent claims and volumes. An invented volume can be used on every node, so it causes no finding."""
    volumes = {_claim_key(volume): volume for volume in draft.of_kind("PersistentVolume")}
    for pod in draft.of_kind("Pod"):
        if not node_of(pod) or has_ended(pod):
            continue
        namespace = namespace_of(pod)
        for name in claim_names_of(pod):
            if not draft.get("PersistentVolumeClaim", name, namespace):
                draft.invent(_claim_for(pod, name, volumes.get((namespace, name))), "a pod uses it")
    for claim in draft.of_kind("PersistentVolumeClaim"):
        if phase_of(claim) == "Bound" and not draft.get("PersistentVolume", claim["spec"].get("volumeName", "")):
            draft.invent(_volume_for(claim), "a claim is bound to it. Its zone is not known, so any node can use it")


def _claim_key(volume: Document) -> tuple[str, str]:
    reference = volume["spec"].get("claimRef", {})
    return reference.get("namespace", ""), reference.get("name", "")


def _claim_for(pod: Document, name: str, volume: Document | None) -> Document:
    namespace = namespace_of(pod)
    volume_spec = volume["spec"] if volume else _UNKNOWN_VOLUME
    spec = {
        "accessModes": volume_spec["accessModes"],
        "resources": {"requests": volume_spec["capacity"]},
        "storageClassName": volume_spec.get("storageClassName", ""),
        "volumeMode": "Block" if _is_used_as_device(pod, name) else "Filesystem",
        "volumeName": name_of(volume) if volume else f"{namespace}.{name}"[:_NAME_CHARS_MAX].rstrip("-."),
    }
    uid = volume_spec.get("claimRef", {}).get("uid") if volume else None
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": name, "namespace": namespace, "uid": uid, "annotations": {BIND_COMPLETED: "yes"}},
        "spec": spec,
        "status": {"phase": "Bound", "accessModes": volume_spec["accessModes"], "capacity": volume_spec["capacity"]},
    }


def _is_used_as_device(pod: Document, claim_name: str) -> bool:
    devices = {device["name"] for device in all_items(pod["spec"]["containers"], "volumeDevices")}
    sources = [source for source in pod["spec"]["volumes"] if source["name"] in devices]
    return any(source.get("persistentVolumeClaim", {}).get("claimName") == claim_name for source in sources)


def _volume_for(claim: Document) -> Document:
    spec = claim["spec"]
    name = claim["spec"].get("volumeName", "")
    identity = {field: claim["metadata"][field] for field in ("namespace", "name", "uid")}
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": name},
        "spec": {
            "capacity": claim["status"].get("capacity") or spec["resources"]["requests"],
            "accessModes": spec["accessModes"],
            "storageClassName": spec.get("storageClassName"),
            "volumeMode": spec.get("volumeMode"),
            "claimRef": {"apiVersion": "v1", "kind": "PersistentVolumeClaim"} | identity,
            "csi": {"driver": DISKS, "volumeHandle": name},
        },
        "status": {"phase": "Bound"},
    }
