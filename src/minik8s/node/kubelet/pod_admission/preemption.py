"""Selects the pods to preempt for a critical pod that does not fit the node. Pure; pod_admission.py evicts them.

As upstream: as few pods as possible, and those that request the least; BestEffort pods first, Guaranteed ones last.
"""

from collections.abc import Iterable, Mapping

from minik8s.api.core_v1 import Pod
from minik8s.node.kubelet.lifecycle.rejections import PodRejection
from minik8s.node.kubelet.pod_admission.admission_rules import missing_resources, requested_amount
from minik8s.node.kubelet.spec.critical_pods import is_critical
from minik8s.node.kubelet.spec.resources import BEST_EFFORT, BURSTABLE, GUARANTEED, qos_class

PREEMPTED = PodRejection(
    "Preempting",
    "Preempted in order to admit critical pod",
    is_disruption=True,
    disruption="Pod was preempted by Kubelet to accommodate a critical pod.",
)


def select_victims(pod: Pod, other_pods: Iterable[Pod], allocatable: Mapping[str, str]) -> list[Pod]:
    """Returns the pods out of `other_pods` to preempt so that the pod fits.

    The list is empty if the pod fits already, is not critical, or would not fit even then.
    """
    other_pods = list(other_pods)
    needs = missing_resources(pod, other_pods, allocatable) if is_critical(pod) else {}
    if not needs:
        return []
    by_class: dict[str, list[Pod]] = {BEST_EFFORT: [], BURSTABLE: [], GUARANTEED: []}
    for other in other_pods:
        if not is_critical(other) or _pod_priority(pod) > _pod_priority(other):
            by_class[qos_class(other)].append(other)
    if _remaining_needs(needs, [each for pods in by_class.values() for each in pods]):
        return []
    chosen: list[Pod] = []
    for name in (GUARANTEED, BURSTABLE, BEST_EFFORT):
        # What is still missing when all pods of the lower classes are preempted, too.
        lower = [each for other in list(by_class)[: list(by_class).index(name)] for each in by_class[other]]
        chosen += _select_fewest_pods(by_class[name], _remaining_needs(needs, [*chosen, *lower]))
    return chosen


def _select_fewest_pods(pods: list[Pod], needs: Mapping[str, int]) -> list[Pod]:
    """Selects pods one by one, each time the one that frees the most of what is still needed."""
    left, chosen = list(pods), []
    while needs:
        best = min(
            left,
            key=lambda pod: (
                _distance_to_needs(needs, pod),
                requested_amount(pod, "memory"),
                requested_amount(pod, "cpu"),
            ),
        )
        left.remove(best)
        chosen.append(best)
        needs = _remaining_needs(needs, [best])
    return chosen


def _remaining_needs(needs: Mapping[str, int], pods: Iterable[Pod]) -> dict[str, int]:
    """Returns what is still needed after these pods were preempted."""
    pods = list(pods)
    left = {name: amount - sum(requested_amount(pod, name) for pod in pods) for name, amount in needs.items()}
    return {name: amount for name, amount in left.items() if amount > 0}


def _distance_to_needs(needs: Mapping[str, int], pod: Pod) -> float:
    """Returns how much a pod lacks to free everything that is needed; each resource has the same weight."""
    return sum((max(0, amount - requested_amount(pod, name)) / amount) ** 2 for name, amount in needs.items())


def _pod_priority(pod: Pod) -> int:
    return pod.spec.priority or 0
