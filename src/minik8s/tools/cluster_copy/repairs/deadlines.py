"""Removes the deadlines of running Jobs. Their pods never finish in a copy, and a dump may be older than a deadline."""

from minik8s.api.documents import is_condition_true
from minik8s.tools.cluster_copy.draft import CopyDraft


def remove_deadlines(draft: CopyDraft) -> None:
    """Remove activeDeadlineSeconds from the Jobs that have not finished."""
    for job in draft.of_kind("Job"):
        is_finished = is_condition_true(job, "Complete") or is_condition_true(job, "Failed")
        if not is_finished and job["spec"].pop("activeDeadlineSeconds", None):
            draft.note_change(job, "its deadline is removed, so that it keeps running")
