"""Counts the pods of a ReplicaSet by labels and state, so that its reconcile does not look at each pod. Pure."""

from collections.abc import Iterable, Mapping
from typing import Any

from minik8s.api.core_v1 import Pod
from minik8s.control.controllers.shared import pod_states as pod_rules

Labels = tuple[tuple[str, str], ...]


class ReplicaCounts:
    """The pods of one controller, counted. No count is 0."""

    def __init__(self, pods: Iterable[Pod] = ()) -> None:
        self.pods: dict[Labels, int] = {}  # all, including finished ones
        self.active: dict[Labels, int] = {}
        self.ready_since_s: dict[float, int] = {}  # of active pods
        self.ready = 0
        self.terminating = 0
        for pod in pods:
            self.count_pod(pod, 1)

    def count_pod(self, pod: Pod, change: int) -> None:
        """Adds a pod (1) or removes it (-1)."""
        labels = tuple((pod.metadata.labels or {}).items())
        _adjust_count(self.pods, labels, change)
        if not pod_rules.is_active(pod):
            self.terminating += change * pod_rules.is_terminating_unfinished(pod)
            return
        _adjust_count(self.active, labels, change)
        if (since_s := pod_rules.ready_since_s(pod)) is not None:
            self.ready += change
            _adjust_count(self.ready_since_s, since_s, change)

    def replicas(self) -> int:
        """Returns the number of active pods."""
        return sum(self.active.values())

    def fully_labeled_replicas(self, labels: Mapping[str, str]) -> int:
        """Returns the number of active pods that have all of these labels."""
        return sum(count for own, count in self.active.items() if labels.items() <= set(own))

    def ready_but_unavailable(self, min_ready_s: int, now_s: float) -> tuple[int, float | None]:
        """Returns the number of ready pods that are not available yet, and the seconds until the next one is."""
        if not min_ready_s:
            return 0, None
        recent = [since_s for since_s in self.ready_since_s if since_s + min_ready_s > now_s]
        again_s = min(recent) + min_ready_s - now_s if recent else None
        return sum(self.ready_since_s[since_s] for since_s in recent), again_s


def _adjust_count(counts: dict[Any, int], key: Any, change: int) -> None:
    if count := counts.get(key, 0) + change:
        counts[key] = count
    else:
        del counts[key]
