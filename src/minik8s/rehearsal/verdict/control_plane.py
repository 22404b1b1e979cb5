"""Judges whether the loss of nodes takes the majority of the control plane of a copied cluster. Pure."""

from collections.abc import Iterator

from minik8s.rehearsal.observation.cluster_state import ObjectName, labels_of
from minik8s.rehearsal.observation.recording import StepKind
from minik8s.rehearsal.observation.workloads import is_lost
from minik8s.rehearsal.verdict.judged_moment import JudgedMoment
from minik8s.rehearsal.verdict.not_modelled import format_names
from minik8s.rehearsal.verdict.problems import Explanation, Problem, ProblemKind

CONTROL_PLANE = ObjectName("Nodes", "", "control-plane")
_ROLES = ("node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master", "node-role.kubernetes.io/etcd")


def check_control_plane(moment: JudgedMoment) -> Iterator[Problem]:
    """Yield a problem if at most half of the nodes of the control plane are left. The simulated one goes on."""
    if not (moment.is_copy and moment.is_final and moment.step.kind is StepKind.LOSS):
        return
    nodes = [each for each in moment.state.of_kind("Node") if any(role in labels_of(each) for role in _ROLES)]
    lost = [each["metadata"]["name"] for each in nodes if is_lost(each)]
    if 2 * len(lost) >= len(nodes) and {*lost} & {*moment.step.nodes}:
        cause = (
            f"These nodes have the role of the control plane: {format_names(lost)}. If etcd runs on them, nothing is "
            "scheduled or replaced until they return. All other findings assume that the control plane still works."
        )
        share = f"{len(lost)} of its {len(nodes)} nodes" if len(nodes) > 1 else "its only node"
        explanation = Explanation(cause, "Run the control plane on three nodes in three zones.")
        yield Problem(ProblemKind.MAJORITY, CONTROL_PLANE, f"the control plane loses {share}", explanation)
