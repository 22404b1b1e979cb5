"""The result of a rehearsal as the document of `--json`. Pure."""

from minik8s.rehearsal.reports.text import RepeatCommand
from minik8s.rehearsal.verdict.findings import CopiedSource, RehearsalFinding, RehearsalResult
from minik8s.rehearsal.verdict.shares import TriedShare


def result_as_json(result: RehearsalResult, command: RepeatCommand) -> dict[str, object]:
    """Return the whole result. The keys that a sweep has, too, mean the same."""
    return {
        "installed": result.installed,
        "events": [*map(str, result.events)],
        **_share_as_json(result.event_share),
        "values": {share.noun: _share_as_json(share) for share in result.value_shares},
        "production_flags": result.production.flags,
        "helm": result.helm or None,
        "interrupted": result.is_interrupted,
        "not_tried": [each._asdict() for each in result.not_tried],
        "seconds": round(result.lasted_s, 1),
        "findings": [_finding_as_json(each, command) for each in result.findings],
        "remarks": [
            {
                "kind": each.kind.name.lower().replace("_", "-"),
                "object": "/".join(each.subject),
                "summary": each.kind,
                "detail": each.detail,
            }
            for each in sorted(result.remarks)
        ],
        "accepted": [_finding_as_json(each, command) | {"reason": reason} for each, reason in result.accepted],
        "obsolete": result.obsolete,
        "not_modelled": result.not_modelled,
        "copy": _copy_as_json(result.copy) if result.copy else None,
    }


def _share_as_json(share: TriedShare) -> dict[str, object]:
    return {
        "tried": share.tried,
        "planned": share.planned,
        "share": f"{share.tried} of {share.planned}",
        "skipped": [skipped._asdict() for skipped in share.skipped],
    }


def _copy_as_json(copy: CopiedSource) -> dict[str, object]:
    return {
        "summary": [*filter(None, copy.summary)],
        "already_broken": [each._asdict() for each in copy.already_broken],
        "node_autoscaler": copy.node_autoscaler or None,
        "lacks_budgets": copy.lacks_budgets,
        "unread": copy.unread,
    }


def _finding_as_json(found: RehearsalFinding, command: RepeatCommand) -> dict[str, object]:
    return {
        "id": found.id,
        "summary": found.summary,
        "kind": found.problem.kind,
        "object": "/".join(found.problem.subject),
        "events": [*map(str, found.runs_by_event)],
        "seen": found.seen,
        "runs": found.runs,
        "cause": found.problem.explanation.cause,
        "change": found.problem.explanation.change,
        "template": found.problem.template or None,
        "ends_with_more_nodes": found.problem.needs_node,
        "depends_on_node_autoscaler": found.node_autoscaler or None,
        "depends_on_operator_of": "/".join(found.problem.operator_resource or ()) or None,
        "alike": [each.id for each in found.alike],
        "command": command(found.event),
    }
