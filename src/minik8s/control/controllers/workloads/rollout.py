"""The rolling update of a Deployment: how far each ReplicaSet may be scaled now within maxSurge and maxUnavailable.

Pure.

Both limits hold at any time, even if the caches are stale:

* At most replicas + maxSurge pods. A ReplicaSet counts with its desired or its actual pods, whichever is larger. None
  is scaled up before all have processed their last change (observedGeneration). Upstream counts only the desired pods,
  and exceeds the limit while a scale-down is in progress.
* At least replicas - maxUnavailable available pods, if there were that many. A ReplicaSet counts with its available or
  its desired pods, whichever is smaller.
"""

import math
from collections.abc import Callable, Sequence

import msgspec

from minik8s.api.apps_v1 import Deployment, ReplicaSet
from minik8s.control.controllers.workloads.deployment_revisions import (
    annotated_desired_replicas,
    annotated_max_replicas,
    sort_oldest_first,
)


class RolloutBounds(msgspec.Struct, frozen=True):
    """The replicas, maxSurge and maxUnavailable of a Deployment, as numbers."""

    replicas: int
    max_surge: int
    max_unavailable: int

    @property
    def max_pods(self) -> int:
        """The maximum number of pods; 0 if replicas is 0."""
        return self.replicas + self.max_surge if self.replicas else 0

    @property
    def max_replicas(self) -> int:
        """The value of the annotation max-replicas, which includes maxSurge even if replicas is 0."""
        return self.replicas + self.max_surge

    @property
    def min_available(self) -> int:
        """The minimum number of available pods."""
        return self.replicas - self.max_unavailable


def rollout_bounds(deployment: Deployment) -> RolloutBounds:
    """Returns the limits of a Deployment, as upstream's ResolveFenceposts.

    maxSurge is rounded up and maxUnavailable down. If both are zero, maxUnavailable is 1.
    """
    spec = deployment.spec
    replicas = 1 if spec.replicas is None else spec.replicas
    if is_recreate(deployment):
        return RolloutBounds(replicas, 0, 0)  # Recreate: the Deployment is available only with all replicas
    rolling = spec.strategy.rollingUpdate if spec.strategy else None
    surge = resolve_int_or_percent(rolling.maxSurge if rolling else None, replicas, math.ceil)
    unavailable = resolve_int_or_percent(rolling.maxUnavailable if rolling else None, replicas, math.floor)
    if surge == 0 and unavailable == 0:
        unavailable = 1
    return RolloutBounds(replicas, surge, min(unavailable, replicas))


def is_recreate(deployment: Deployment) -> bool:
    """Whether the strategy is Recreate: old pods must be gone before new ones start."""
    strategy = deployment.spec.strategy
    return strategy is not None and strategy.type == "Recreate"


def desired_replicas(replicaset: ReplicaSet) -> int:
    """Returns the desired number of pods of a ReplicaSet."""
    return 1 if replicaset.spec.replicas is None else replicaset.spec.replicas


def available_replicas(replicaset: ReplicaSet) -> int:
    """Returns how many pods of a ReplicaSet are available and will stay."""
    return min((replicaset.status and replicaset.status.availableReplicas) or 0, desired_replicas(replicaset))


def is_status_current(replicaset: ReplicaSet) -> bool:
    """Whether the status of the ReplicaSet is about its current spec."""
    observed = (replicaset.status and replicaset.status.observedGeneration) or 0
    return observed >= (replicaset.metadata.generation or 0)


def surge_room(bounds: RolloutBounds, replicasets: Sequence[ReplicaSet]) -> int:
    """Returns how many pods may be added now."""
    if not all(map(is_status_current, replicasets)):
        return 0
    return max(
        0,
        bounds.max_pods
        - sum(max(desired_replicas(replicaset), _actual_replicas(replicaset)) for replicaset in replicasets),
    )


def scale_up_new(bounds: RolloutBounds, new: ReplicaSet, old: Sequence[ReplicaSet]) -> dict[str, int]:
    """Returns new sizes by name.

    The new ReplicaSet grows as far as the limits allow, or shrinks to the desired size.
    """
    if desired_replicas(new) > bounds.replicas:
        return {new.metadata.name: bounds.replicas}
    growth = min(surge_room(bounds, [new, *old]), bounds.replicas - desired_replicas(new))
    return {new.metadata.name: desired_replicas(new) + growth} if growth > 0 else {}


def scale_down_old(bounds: RolloutBounds, new: ReplicaSet, old: Sequence[ReplicaSet]) -> dict[str, int]:
    """Returns new sizes by name: old ReplicaSets lose unhealthy pods first, then those that the new one replaces."""
    active = [replicaset for replicaset in sort_oldest_first(old) if desired_replicas(replicaset) > 0]
    total = sum(map(desired_replicas, [new, *old]))
    spare = total - bounds.min_available - (desired_replicas(new) - available_replicas(new))
    if spare <= 0 or not active:
        return {}
    sizes = {replicaset.metadata.name: desired_replicas(replicaset) for replicaset in active}
    for replicaset in active:
        if is_status_current(replicaset):
            # As upstream's cleanupUnhealthyReplicas: removing these pods does not reduce availability.
            count = min(spare, desired_replicas(replicaset) - available_replicas(replicaset))
            sizes[replicaset.metadata.name] -= count
            spare -= count
    spare = min(
        spare,
        available_replicas(new)
        + sum(min(available_replicas(replicaset), sizes[replicaset.metadata.name]) for replicaset in active)
        - bounds.min_available,
    )
    for replicaset in active:
        count = max(0, min(spare, sizes[replicaset.metadata.name]))
        sizes[replicaset.metadata.name] -= count
        spare -= count
    return {
        replicaset.metadata.name: sizes[replicaset.metadata.name]
        for replicaset in active
        if sizes[replicaset.metadata.name] != desired_replicas(replicaset)
    }


def is_scaling_event(bounds: RolloutBounds, replicasets: Sequence[ReplicaSet]) -> bool:
    """Whether spec.replicas of the Deployment has changed since its ReplicaSets were scaled."""
    sizes = [annotated_desired_replicas(replicaset) for replicaset in replicasets if desired_replicas(replicaset) > 0]
    return any(desired is not None and desired != bounds.replicas for desired in sizes)


def scale_proportionally(
    bounds: RolloutBounds, new: ReplicaSet | None, old: Sequence[ReplicaSet], *, rolling: bool
) -> dict[str, int]:
    """Returns sizes by name after a change of spec.replicas, or for a paused Deployment: all in proportion.

    Includes unchanged ReplicaSets, so that their annotations get the Deployment's new size. An empty result means:
    wait.
    """
    all_replicasets = [*old, new] if new else list(old)
    active = [replicaset for replicaset in sort_oldest_first(all_replicasets) if desired_replicas(replicaset) > 0]
    if len(active) <= 1:
        only = active[0] if active else new or (sort_oldest_first(old)[-1] if old else None)
        return {only.metadata.name: bounds.replicas} if only else {}
    if new is not None and desired_replicas(new) == bounds.replicas == (new.status and new.status.availableReplicas):
        return {replicaset.metadata.name: bounds.replicas if replicaset is new else 0 for replicaset in active}
    if not rolling:
        return {replicaset.metadata.name: desired_replicas(replicaset) for replicaset in active}
    allowed = bounds.max_pods
    total = sum(map(desired_replicas, active))
    missing = allowed - total
    if missing > 0 and not all(map(is_status_current, active)):
        return {}
    # Largest first. Among equals, the newest first when growing, and the oldest first when shrinking.
    aged = list(reversed(active)) if missing > 0 else active
    shares = sorted(aged, key=desired_replicas, reverse=True)
    sizes, left = {}, missing
    for replicaset in shares:
        share = _replicaset_proportion(replicaset, bounds, missing, left)
        sizes[replicaset.metadata.name] = desired_replicas(replicaset) + share
        left -= share
    first = shares[0].metadata.name
    sizes[first] = max(0, sizes[first] + left)
    return sizes


def _replicaset_proportion(replicaset: ReplicaSet, bounds: RolloutBounds, missing: int, left: int) -> int:
    """Returns a ReplicaSet's part of the `missing` pods, at most `left`, as upstream's GetReplicaSetProportion."""
    if left == 0:
        return 0
    before = annotated_max_replicas(replicaset) or bounds.replicas
    grown = desired_replicas(replicaset) * bounds.max_pods / before if before else 0.0
    share = math.floor(grown + 0.5) - desired_replicas(replicaset)
    return min(share, left) if missing > 0 else max(share, left)


def _actual_replicas(replicaset: ReplicaSet) -> int:
    return replicaset.status.replicas if replicaset.status else 0


def resolve_int_or_percent(value: int | str | None, replicas: int, rounding: Callable[[float], int]) -> int:
    """Returns a number, or a percentage of the replicas as a number. None counts as 25%."""
    value = "25%" if value is None else value
    return rounding(replicas * int(value.removesuffix("%")) / 100) if isinstance(value, str) else value
