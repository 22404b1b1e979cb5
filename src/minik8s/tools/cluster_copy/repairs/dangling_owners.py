"""Removes the references to owners that a copy does not have. The garbage collector would delete their dependents."""

from minik8s.tools.cluster_copy.draft import BUILT_IN_KINDS, CopyDraft
from minik8s.tools.cluster_copy.sources.contents import kind_of


def remove_dangling_owner_references(draft: CopyDraft) -> None:
    """Remove them. References to unknown kinds stay, as the garbage collector assumes that such owners exist."""
    known_kinds = {*BUILT_IN_KINDS.values(), *draft.definitions()}
    for document in draft:
        references = document["metadata"].get("ownerReferences", ())
        kept = [
            reference
            for reference in references
            if kind_of(reference) not in known_kinds or draft.owner(document, reference)
        ]
        if len(kept) < len(references):
            del document["metadata"]["ownerReferences"]
            if kept:
                document["metadata"]["ownerReferences"] = kept
            draft.note_change(document, "the copy does not have its owner, so the reference to that owner is removed")
