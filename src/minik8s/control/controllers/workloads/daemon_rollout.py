"""The rolling update of a DaemonSet: which pods to delete and create next within maxUnavailable and maxSurge. Pure.

Without surge, the old pod of a node is deleted first, and the new one created when it is gone. With surge, a node has
two pods for a while, and the old one is deleted when the new one is available. As upstream, old pods that are not
available can always be deleted.
"""

import math
from collections.abc import Sequence

import msgspec

from minik8s.api.apps_v1 import DaemonSet
from minik8s.api.conditions import is_ready
from minik8s.api.core_v1 import Pod
from minik8s.api.meta_v1 import is_terminating
from minik8s.control.controllers.shared import pod_states as pod_rules
from minik8s.control.controllers.workloads.daemon_pods import GENERATION_LABEL
from minik8s.control.controllers.workloads.revision_history import HASH
from minik8s.control.controllers.workloads.rollout import resolve_int_or_percent


class NodeWithDaemonPods(msgspec.Struct, frozen=True):
    """A node that should or may have a daemon pod, and its pods. Scheduled pods come first, then older ones."""

    node: str
    pods: Sequence[Pod]
    revision: str
    min_ready_s: int
    now_s: float
    template_generation: str | None = None

    def is_pod_updated(self, pod: Pod) -> bool:
        """Whether the pod has the hash or the generation of the current template.

        As upstream, an adopted pod therefore stays if its former DaemonSet had another template of the same generation.
        """
        labels = pod.metadata.labels or {}
        if self.template_generation and labels.get(GENERATION_LABEL) == self.template_generation:
            return True
        return labels.get(HASH) == self.revision

    def pod_available_in_s(self, pod: Pod) -> float | None:
        """Returns the seconds until a pod is available, as `pod_states.available_in_s`."""
        return pod_rules.available_in_s(pod, self.min_ready_s, self.now_s)

    def live_pods(self, *, new: bool) -> list[Pod]:
        """Returns the new or the old pods that are not being deleted."""
        return [pod for pod in self.pods if not is_terminating(pod) and self.is_pod_updated(pod) == new]

    @property
    def is_available(self) -> bool:
        """Whether the node has an available pod that counts for the update."""
        return bool(self.pods) and self.pod_available_in_s(self.pods[0]) == 0

    @property
    def available_in_s(self) -> float | None:
        """Returns the seconds until one of the node's pods becomes available."""
        return min((wait for pod in self.pods if (wait := self.pod_available_in_s(pod))), default=None)


def plan_rolling_update(
    daemonset: DaemonSet, places: Sequence[NodeWithDaemonPods], tolerated: Sequence[NodeWithDaemonPods] = ()
) -> tuple[list[str], list[Pod]]:
    """Returns the nodes on which to create a pod, and the pods to delete.

    On the nodes of `tolerated`, a taint lets pods stay but forbids new ones. An old pod there waits for its
    successor if it has one already, and otherwise goes without one.
    """
    strategy = daemonset.spec.updateStrategy
    rolling = strategy.rollingUpdate if strategy else None
    # A percentage still means a surge if all nodes are tainted.
    surge = resolve_int_or_percent((rolling and rolling.maxSurge) or 0, max(len(places), 1), math.ceil)
    delete = [pod for place in (*places, *tolerated) for pod in _surplus_pods(place, surge=surge)]
    create = [place.node for place in places if not place.pods]
    if strategy is not None and strategy.type == "OnDelete":
        return create, delete
    if surge:
        surging = [place for place in tolerated if place.live_pods(new=True)]
        more, less = _plan_with_surge([*places, *surging], surge)
        # As upstream, a pod that terminates does not delay its successor.
        create = [place.node for place in places if all(map(is_terminating, place.pods))]
        return create + more, delete + less + _pods_without_successor(places, tolerated)
    unavailable = resolve_int_or_percent((rolling and rolling.maxUnavailable) or 1, len(places), math.ceil)
    return create, delete + _plan_without_surge([*places, *tolerated], max(unavailable, 1))


def _surplus_pods(place: NodeWithDaemonPods, *, surge: int) -> list[Pod]:
    """Returns the surplus pods: all but the first; with surge, all but the first old and the first new one."""
    new, old = place.live_pods(new=True), place.live_pods(new=False)
    if surge:
        return new[1:] + old[1:]
    return [pod for pod in place.pods if not is_terminating(pod)][1:]


def _plan_without_surge(places: Sequence[NodeWithDaemonPods], allowed: int) -> list[Pod]:
    """Returns the old pods to delete: unavailable ones, and others as far as maxUnavailable allows."""
    useless: list[Pod] = []
    useful: list[Pod] = []
    for place in places:
        new, old = place.live_pods(new=True), place.live_pods(new=False)
        if bool(new) == bool(old):
            allowed -= 1  # no pod or several: the node counts as unavailable
        elif new:
            allowed -= place.pod_available_in_s(new[0]) != 0
        elif place.pod_available_in_s(old[0]) == 0:
            useful.append(old[0])
        else:
            useless.append(old[0])
            allowed -= 1  # the pod can be deleted, but the node is unavailable already
    return useless + useful[: max(0, allowed)]


def _plan_with_surge(places: Sequence[NodeWithDaemonPods], allowed: int) -> tuple[list[str], list[Pod]]:
    """Returns the nodes on which to create a second pod, and the old pods whose successor is available."""
    urgent: list[str] = []
    rest: list[str] = []
    delete: list[Pod] = []
    for place in places:
        new, old = place.live_pods(new=True), place.live_pods(new=False)
        if not old:
            continue
        if not new:
            (rest if place.pod_available_in_s(old[0]) == 0 else urgent).append(place.node)
        elif place.pod_available_in_s(new[0]) == 0 or not is_ready(old[0]):
            delete.append(old[0])
        else:
            allowed -= 1
    return urgent + rest[: max(0, allowed)], delete


def _pods_without_successor(places: Sequence[NodeWithDaemonPods], tolerated: Sequence[NodeWithDaemonPods]) -> list[Pod]:
    """Returns the old pods of `tolerated` to delete with surge: as many pods stay available as there are `places`."""
    available = 0
    for place in (*places, *tolerated):
        pods = place.live_pods(new=False) or place.live_pods(new=True)
        available += bool(pods) and place.pod_available_in_s(pods[0]) == 0
    useless: list[Pod] = []
    useful: list[Pod] = []
    for place in tolerated:
        if place.live_pods(new=True):
            continue
        for pod in place.live_pods(new=False)[:1]:
            (useful if place.pod_available_in_s(pod) == 0 else useless).append(pod)
    return useless + useful[: max(0, available - len(places))]
