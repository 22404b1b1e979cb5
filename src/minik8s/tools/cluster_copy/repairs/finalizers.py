"""Removes the finalizers of programs that do not run in a copy. Otherwise these objects could never be deleted."""

from minik8s.api.documents import is_terminating
from minik8s.tools.cluster_copy.draft import BUILT_IN_KINDS, CopyDraft

_HANDLED = frozenset(
    {
        "batch.kubernetes.io/job-tracking",
        "foregroundDeletion",
        "kubernetes.io/pv-protection",
        "kubernetes.io/pvc-protection",
        "kubernetes.io/vac-protection",
        "orphan",
        "resource.kubernetes.io/delete-protection",
    }
)


def remove_unhandled_finalizers(draft: CopyDraft) -> None:
    """Remove them from objects of built-in kinds. An object that they already hold up stays so."""
    for kind in BUILT_IN_KINDS:
        for document in draft.of_kind(kind):
            metadata = document["metadata"]
            if not is_terminating(document) and not _HANDLED.issuperset(metadata.get("finalizers", ())):
                if kept := [finalizer for finalizer in metadata.pop("finalizers") if finalizer in _HANDLED]:
                    metadata["finalizers"] = kept
                draft.note_change(document, "the programs of its finalizers do not run in a copy, so these are removed")
