"""DefaultPreemption: finds pods with a lower priority to evict, so that a pod that fits on no node can run. Pure.

For each node where it can help, the plugin removes all pods with a lower priority from the snapshot. Then it puts them
back one by one as long as the new pod still fits: first those whose eviction would violate a disruption budget, then by
priority. Pods that cannot be put back are the victims. The node with the least harmful set of victims is chosen.
"""

import math
import random
from collections.abc import Callable, Iterable, Mapping, Sequence

import msgspec

from minik8s.api.policy_v1 import PodDisruptionBudget
from minik8s.api.syntax.selectors import from_label_selector
from minik8s.control.scheduler.pod_info import PodInfo
from minik8s.control.scheduler.scheduling_cycle import Filter, PreemptionResolvableReasons, ScheduleResult
from minik8s.control.scheduler.snapshot import NodeInfo, Snapshot

NAME = "DefaultPreemption"

_NEVER = "not eligible due to preemptionPolicy=Never."
_LEAVING = "not eligible due to a terminating pod on the nominated node."
_NOT_HELPFUL = ("Preemption is not helpful for scheduling",)
_NOBODY = ("No preemption victims found for incoming pod",)

# The search blocks the scheduler, for half a millisecond per candidate. So the first number of candidates is enough
# unless the profile has another, and the second if all of them violate disruption budgets. (Upstream: a tenth of the
# nodes if that is more; all nodes.)
_CANDIDATES_ENOUGH = 100
_CANDIDATES_MAX = 500

Filters = Callable[[PodInfo, Snapshot], Mapping[str, Filter]]


class PreemptionResult(msgspec.Struct, frozen=True):
    """The result of preemption for a pod: the node and victims, or why there are none."""

    node: str = ""  # the nominated node; "": none
    victims: Sequence[PodInfo] = ()
    message: str = ""  # why no pods are preempted
    waits: bool = False  # whether the pod waits for earlier victims that are still terminating


class PreemptionCandidate(msgspec.Struct, frozen=True):
    """A node on which preemption would make room, with the pods to evict and the disruption budgets this violates."""

    node: str
    victims: Sequence[PodInfo]  # the most important first
    violations: int  # of disruption budgets

    def cost(self) -> tuple[int, int, int, int, float]:
        """Returns the values by which candidates are compared, in upstream's order; the lowest is best."""
        highest = self.victims[0].priority
        # The offset makes all priorities positive, so that fewer victims always have a lower sum.
        total = sum(victim.priority + 2**31 for victim in self.victims)
        began_s = min(_start_time_s(victim) for victim in self.victims if victim.priority == highest)
        return self.violations, highest, total, len(self.victims), -began_s


class CandidateSearch(msgspec.Struct, frozen=True):
    """The preemption candidates, at most one for each node; or the final result if there are none."""

    candidates: Sequence[PreemptionCandidate] = ()
    outcome: PreemptionResult = PreemptionResult()

    def pick_best_candidate(self) -> PreemptionResult:
        """Returns the candidate with the lowest cost."""
        if not self.candidates:
            return self.outcome
        candidate = min(self.candidates, key=PreemptionCandidate.cost)
        return PreemptionResult(candidate.node, candidate.victims)


def find_candidates(
    info: PodInfo,
    snapshot: Snapshot,
    reasons: Mapping[str, Sequence[str]],
    *,
    nominated: str,
    is_leaving: Callable[[PodInfo], bool],
    budgets: Iterable[PodDisruptionBudget],
    filters_for: Filters,
    rng: random.Random,
    percentage: int | None = None,
    absolute: int | None = None,
) -> CandidateSearch:
    """Finds preemption candidates.

    `reasons` has the reasons against each node, and `is_leaving` returns whether a pod has been preempted already. The
    search stops after `absolute` candidates, or `percentage` of the nodes if that is more. None: as many as take little
    time.
    """
    if info.pod.spec.preemptionPolicy == "Never":
        return CandidateSearch(outcome=PreemptionResult(message=_NEVER))
    if isinstance(reasons.get(nominated), PreemptionResolvableReasons):
        there = snapshot.node(nominated).pods.values()
        if any(pod.priority < info.priority and is_leaving(pod) for pod in there):
            return CandidateSearch(outcome=PreemptionResult(nominated, message=_LEAVING, waits=True))
    node_reasons: dict[str, Sequence[str]] = dict.fromkeys(reasons, _NOT_HELPFUL)
    occupied = [name for name, against in reasons.items() if isinstance(against, PreemptionResolvableReasons)]
    if all(priority >= info.priority for priority in snapshot.pod_counts.priorities):
        node_reasons |= dict.fromkeys(occupied, _NOBODY)
        occupied = []
    budgets = list(budgets)
    enough = max(_CANDIDATES_ENOUGH if absolute is None else absolute, len(reasons) * (percentage or 0) // 100, 1)
    candidates: list[PreemptionCandidate] = []
    is_harmless = False
    for name in rng.sample(occupied, len(occupied)):
        outcome = _select_victims_on_node(snapshot.node(name), info, snapshot, budgets, filters_for)
        if isinstance(outcome, PreemptionCandidate):
            candidates.append(outcome)
            is_harmless = is_harmless or not outcome.violations
            if len(candidates) >= (enough if is_harmless else max(enough, _CANDIDATES_MAX)):
                break
        else:
            node_reasons[name] = outcome
    return CandidateSearch(
        candidates,
        PreemptionResult(message="" if candidates else ScheduleResult(reasons=node_reasons).failure_message()),
    )


def _select_victims_on_node(
    node: NodeInfo, info: PodInfo, snapshot: Snapshot, budgets: Sequence[PodDisruptionBudget], filters_for: Filters
) -> PreemptionCandidate | Sequence[str]:
    """Returns the pods to evict from a node, or why that would not help. Restores the snapshot afterwards."""

    def refusal() -> Sequence[str]:
        against = (allows(info, node) for allows in filters_for(info, snapshot).values())
        return next(filter(None, against), ())

    weaker = sorted((pod for pod in node.pods.values() if pod.priority < info.priority), key=_importance_sort_key)
    if not weaker:
        return _NOBODY
    for pod in weaker:
        snapshot.remove_from_node(pod.uid)
    try:
        if against := refusal():
            return against
        protected = _budget_violating_uids(weaker, budgets)
        victims = []
        for pod in sorted(weaker, key=lambda pod: pod.uid not in protected):
            snapshot.place_pod(pod, node.name)
            if refusal():
                snapshot.remove_from_node(pod.uid)
                victims.append(pod)
        if not victims:  # An extender has rejected the node, or it has got room meanwhile.
            return _NOBODY
        return PreemptionCandidate(
            node.name, sorted(victims, key=_importance_sort_key), sum(pod.uid in protected for pod in victims)
        )
    finally:
        for pod in weaker:
            snapshot.place_pod(pod, node.name)


def _budget_violating_uids(pods: Iterable[PodInfo], budgets: Sequence[PodDisruptionBudget]) -> set[str]:
    """Returns the UIDs of pods whose eviction, after those before them, would violate a disruption budget."""
    uids = set()
    left = [(budget.status and budget.status.disruptionsAllowed) or 0 for budget in budgets]
    for pod in pods:
        for index, budget in enumerate(budgets):
            if _budget_covers_pod(budget, pod):
                left[index] -= 1
                if left[index] < 0:
                    uids.add(pod.uid)
    return uids


def _budget_covers_pod(budget: PodDisruptionBudget, pod: PodInfo) -> bool:
    """Whether the eviction of the pod counts for the budget.

    As upstream, a pod in disruptedPods has been counted already, and an empty selector matches no pod.
    """
    selector = from_label_selector(budget.spec.selector)
    return (
        budget.metadata.namespace == pod.namespace
        and bool(selector)
        and selector is not None
        and selector.matches(pod.labels)
        and pod.pod.metadata.name not in ((budget.status and budget.status.disruptedPods) or {})
    )


def _importance_sort_key(info: PodInfo) -> tuple[int, float]:
    """Returns the sort key that puts the most important pods first: by priority, then by running time."""
    return -info.priority, _start_time_s(info)


def _start_time_s(info: PodInfo) -> float:
    started = info.pod.status.startTime if info.pod.status else None
    return started.timestamp() if started else math.inf
