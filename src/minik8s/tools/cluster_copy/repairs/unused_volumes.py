"""Keeps the simulated provisioner from doing what the real one had not done: creating and deleting volumes."""

from minik8s.api.documents import Document, annotations_of, phase_of
from minik8s.api.nodes.simulation import COPIED, CopiedState
from minik8s.api.volumes.volume_matching import SELECTED_NODE
from minik8s.tools.cluster_copy.documents import annotate
from minik8s.tools.cluster_copy.draft import CopyDraft


def keep_unused_volumes_and_claims(draft: CopyDraft) -> None:
    """Keep released volumes, and claims without a volume, as they are."""
    for volume in draft.of_kind("PersistentVolume"):
        spec = volume["spec"]
        reference = spec.get("claimRef", {})
        claim = draft.get("PersistentVolumeClaim", reference.get("name", ""), reference.get("namespace", ""))
        if phase_of(volume) == "Bound" and claim is None:
            draft.leave_out(volume, "the source does not have its claim")
        elif phase_of(volume) in ("Released", "Failed") and spec["persistentVolumeReclaimPolicy"] != "Retain":
            spec["persistentVolumeReclaimPolicy"] = "Retain"
            draft.note_change(volume, "it is released, and is retained instead of deleted")
    for claim in draft.of_kind("PersistentVolumeClaim"):
        if phase_of(claim) == "Pending" and not _waits_for_consumer(draft, claim):
            annotate(claim, COPIED, str(CopiedState.PENDING))


def _waits_for_consumer(draft: CopyDraft, claim: Document) -> bool:
    storage_class = draft.get("StorageClass", claim["spec"].get("storageClassName", ""))
    is_late = storage_class is not None and storage_class.get("volumeBindingMode") == "WaitForFirstConsumer"
    return is_late and SELECTED_NODE not in annotations_of(claim)
