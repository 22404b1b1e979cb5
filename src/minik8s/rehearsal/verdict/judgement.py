"""The judgement of one run: a pure function of its recording."""

from collections.abc import Callable, Collection, Iterable

from msgspec.structs import replace

from minik8s.rehearsal.observation.cluster_state import ObjectName
from minik8s.rehearsal.observation.recording import Recording, StepKind
from minik8s.rehearsal.observation.workloads import operator_resource_of, scheduling_failure
from minik8s.rehearsal.verdict.control_plane import check_control_plane
from minik8s.rehearsal.verdict.failed_actions import check_failed_actions
from minik8s.rehearsal.verdict.judged_moment import JudgedMoment, replay
from minik8s.rehearsal.verdict.leftovers import check_leftovers
from minik8s.rehearsal.verdict.outages import check_ready_pods, check_services
from minik8s.rehearsal.verdict.problems import Observation, Problem, ProblemKind, Remark, RemarkKind
from minik8s.rehearsal.verdict.stuck_workloads import check_stuck_workloads
from minik8s.rehearsal.verdict.upgrades import check_changed_settings
from minik8s.rehearsal.verdict.wiring import check_installed_objects

CHECKS: tuple[Callable[[JudgedMoment], Iterable[Observation]], ...] = (
    check_control_plane,
    check_failed_actions,
    check_stuck_workloads,
    check_services,
    check_ready_pods,
    check_leftovers,
    check_installed_objects,
    check_changed_settings,
)
_RANKS = {kind: rank for rank, kind in enumerate(ProblemKind)}


def judge(recording: Recording, ignored: Collection[ObjectName] = ()) -> tuple[list[Problem], set[Remark]]:
    """Return the worst problem of each object, in the order in which they began, and all remarks.

    Lesser problems of an object follow from its worst one, or from what the event has done to get past that.
    """
    problems: dict[ObjectName, Problem] = {}
    remarks: set[Remark] = set()
    has_scaled = any(step.kind is StepKind.SCALING for step in recording.steps)
    for moment in replay(recording):
        for found in (each for check in CHECKS for each in check(moment) if each.subject not in ignored):
            known = problems.get(found.subject)
            if isinstance(found, Remark):
                remarks.add(found)
            elif known is None or _is_worse(found, known, is_final=moment.is_final):
                problems[found.subject] = _with_circumstances(found, moment)
        if moment.step.kind is StepKind.MORE_NODES and moment.is_final:
            for reference in (reference for reference, workload in moment.workloads.items() if workload.is_complete):
                if (known := problems.get(reference)) and known.kind is ProblemKind.STUCK:
                    problems[reference] = replace(known, needs_node=True)
    remarks -= {Remark(RemarkKind.ONE_REPLICA, each) for each in problems}  # The finding says more.
    intended = [each.subject for each in problems.values() if each.needs_node and has_scaled]
    remarks |= {Remark(RemarkKind.MORE_NODES, each) for each in intended}
    return [each for each in problems.values() if each.subject not in intended], remarks


def _with_circumstances(problem: Problem, moment: JudgedMoment) -> Problem:
    """Return a problem with its time, and with what components that do not run could change about it."""
    workload = moment.workloads.get(problem.subject)
    if not (workload and moment.is_copy):
        return replace(problem, at_s=moment.at_s)
    is_lasting = moment.is_final or bool(moment.failures)
    return replace(
        problem,
        at_s=moment.at_s,
        lacks_node=is_lasting and any(map(scheduling_failure, workload.pods)),
        operator_resource=operator_resource_of(problem.subject, workload),
    )


def _is_worse(found: Problem, known: Problem, *, is_final: bool) -> bool:
    """An outage that lasts is worse than its beginning."""
    is_lasting = is_final and found.kind is known.kind is ProblemKind.OUTAGE
    return is_lasting or _RANKS[found.kind] < _RANKS[known.kind]
