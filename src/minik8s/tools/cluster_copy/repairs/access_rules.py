"""Keeps a copy closed to other users of the machine, whatever its source allows to clients without credentials."""

from minik8s.tools.cluster_copy.draft import CopyDraft

_ANONYMOUS = ("system:anonymous", "system:unauthenticated")


def remove_anonymous_access(draft: CopyDraft) -> None:
    """Remove anonymous users from the subjects of bindings."""
    for binding in (*draft.of_kind("ClusterRoleBinding"), *draft.of_kind("RoleBinding")):
        subjects = binding.get("subjects", ())
        if any(subject["name"] in _ANONYMOUS for subject in subjects):
            binding["subjects"] = [subject for subject in subjects if subject["name"] not in _ANONYMOUS]
            draft.note_change(binding, "it grants nothing to anonymous users")
