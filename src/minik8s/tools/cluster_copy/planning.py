"""Plans the copy of a source: which objects it gets, and what the reader has to know about them. Pure."""

from dataclasses import replace

from minik8s.tools.cluster_copy import source_facts
from minik8s.tools.cluster_copy.broken_objects import broken_objects
from minik8s.tools.cluster_copy.copy_plan import CopyPlan
from minik8s.tools.cluster_copy.draft import CopyDraft
from minik8s.tools.cluster_copy.repairs.catalog import REPAIRS
from minik8s.tools.cluster_copy.sources.contents import SourceContents


def plan_copy(contents: SourceContents) -> CopyPlan:
    """Return the plan for a copy. The contents are not changed."""
    draft = CopyDraft(contents)
    invalid = tuple(draft.left_out)
    already_broken = list(broken_objects(draft))
    missing_kinds = source_facts.missing_kinds(draft)
    for repair in REPAIRS:
        repair(draft)
    return CopyPlan(
        objects=list(draft),
        source=replace(contents, objects=[]),
        invented=draft.invented,
        changed=draft.changed,
        left_out=draft.left_out,
        already_broken=already_broken,
        node_autoscaler=source_facts.node_autoscaler(draft),
        operator_pods=source_facts.operator_pods(draft),
        missing_kinds=missing_kinds,
        invalid=invalid,
        unenforced=tuple(draft.unenforced),
    )
