"""Judges the workloads that are not complete when nothing changes any more. Pure."""

from collections.abc import Iterator

from minik8s.rehearsal.observation.cluster_state import ClusterState, ObjectName, node_of
from minik8s.rehearsal.observation.recording import StepKind
from minik8s.rehearsal.observation.workloads import (
    Workload,
    claims_of,
    is_ready,
    is_terminating,
    lost_nodes,
    operator_resource_of,
    scheduling_failure,
)
from minik8s.rehearsal.verdict.judged_moment import JudgedMoment
from minik8s.rehearsal.verdict.problems import Explanation, Observation, Problem, ProblemKind, Remark, RemarkKind
from minik8s.rehearsal.verdict.why_answers import explain

_NO_OWNER = Explanation("The pod has no owner that would create it again.", "Run it in a Deployment or a StatefulSet.")


def check_stuck_workloads(moment: JudgedMoment) -> Iterator[Observation]:
    """Yield what is wrong with each workload that stays incomplete."""
    if not moment.is_final or moment.step.kind in (StepKind.REMOVAL, StepKind.MORE_NODES):
        return
    for reference in moment.harmed:
        workload = moment.workloads[reference]
        if moment.is_copy and operator_resource_of(reference, workload) == reference:
            yield Remark(RemarkKind.NEEDS_OPERATOR, reference)
        elif moment.step.kind is StepKind.LOSS and (
            reference in moment.broken or _waits_for_lost_nodes(workload, moment.state)
        ):
            yield Remark(RemarkKind.STAYS_DOWN if workload.desired == 1 else RemarkKind.DEGRADED, reference)
        else:
            explanation = _with_preemption(explain_workload(reference, workload, moment.state), reference, moment)
            yield Problem(ProblemKind.STUCK, reference, _effect(reference, workload, moment), explanation)


def explain_workload(reference: ObjectName, workload: Workload, state: ClusterState) -> Explanation:
    """Return why a workload is not complete."""
    lost = lost_nodes(state)
    pods = sorted((pod for pod in workload.pods if not is_ready(pod, lost)), key=is_terminating)
    if candidates := [*filter(None, [workload.document]), *pods[:1]]:
        return explain(candidates, state)
    return _NO_OWNER if reference.kind == "Pod" else Explanation(f"Nothing creates the pods of {reference} again.")


def _with_preemption(explanation: Explanation, reference: ObjectName, moment: JudgedMoment) -> Explanation:
    """`minik8s why` only sees the replacement of a preempted pod, and so not why the event concerns this workload."""
    usual = moment.usual.workloads.get(reference)
    names = {pod["metadata"]["name"] for pod in usual.pods} if usual else set()
    for event in moment.state.of_kind("Event", reference.namespace):
        if event.get("reason") == "Preempted" and (name := event["involvedObject"].get("name")) in names:
            cause = f"A pod with a higher priority has preempted the pod {name}. {explanation.cause}"
            return Explanation(cause, explanation.change)
    return explanation


def _effect(reference: ObjectName, workload: Workload, moment: JudgedMoment) -> str:
    if reference.kind == "Job":
        return f"{reference} never completes"
    if moment.step.kind in (StepKind.ROLLOUT, StepKind.RELEASE) and reference in moment.usual.workloads:
        when = f" when {moment.step.text}" if moment.step.kind is StepKind.RELEASE else ""
        return f"the rollout of {reference} never ends{when}"
    if not workload.ready:
        return f"{reference} stays without a ready pod"
    return f"{reference} stays at {workload.ready} of {workload.desired} ready pods"


def _waits_for_lost_nodes(workload: Workload, state: ClusterState) -> bool:
    """Whether only the lost nodes could run the missing pods, or still count as running them.

    That is so if a pod keeps its identity, if its volume is attached to a lost node or in a lost zone, or if it must
    not share a node.
    """
    lost = lost_nodes(state)
    keeps_identity = not workload.document or workload.document["kind"] in ("StatefulSet", "DaemonSet")
    pods = [pod for pod in workload.pods if keeps_identity or not is_terminating(pod)]
    has_a_pod_on_each_node = workload.ready >= len(state.of_kind("Node")) - len(lost)
    held = {claim for pod in workload.pods if node_of(pod) in lost for claim in claims_of(pod)}
    for pod in pods:
        if is_ready(pod, lost) or node_of(pod) in lost or held.intersection(claims_of(pod)):
            continue
        failure, affinity = scheduling_failure(pod), pod["spec"].get("affinity") or {}
        is_exclusive = "requiredDuringSchedulingIgnoredDuringExecution" in (affinity.get("podAntiAffinity") or {})
        could_fit = "Insufficient" in failure or "topology spread constraints" in failure
        if not failure or (could_fit and not (is_exclusive and has_a_pod_on_each_node)):
            return False
    return len(pods) >= workload.desired
