"""The ReplicaSet controller: keeps the number of pods equal to spec.replicas.

`plan_replicaset` decides which pods to create or delete, and `pod_control` carries it out. The controller counts pods
as they change. While a ReplicaSet grows or keeps its size, `plan_from_counts` decides without looking at any pod.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import partial
from typing import Any

import msgspec
from msgspec.structs import replace

from minik8s.api.apps_v1 import REPLICASETS, ReplicaSet
from minik8s.api.conditions import condition_documents, find_condition, set_condition
from minik8s.api.core_v1 import Pod
from minik8s.api.kind import Kind
from minik8s.api.meta_v1 import controller_of, is_terminating, key_of
from minik8s.client.compact_pods import COMPACT_PODS
from minik8s.client.controller import Writes
from minik8s.client.informer import Informer
from minik8s.control.controllers.shared import pod_states as pod_rules
from minik8s.control.controllers.shared.context import Context, Watch
from minik8s.control.controllers.shared.controller_refs import claim_objects, controller_uids, selector_of
from minik8s.control.controllers.shared.pod_control import BURST, Failure, PodControl, generate_name, pod_document
from minik8s.control.controllers.shared.reconcile_pacing import ReconcilePacing, compute_in_thread_if_large
from minik8s.control.controllers.shared.selector_indexes import OwnerIndex
from minik8s.control.controllers.workloads.replica_counts import ReplicaCounts
from minik8s.control.controllers.workloads.rollout import desired_replicas
from minik8s.kit.time.clock import timestamp

# The pause after a reconcile that has looked at each pod.
_PAUSE_PER_POD_S = 50e-6
# The pause after a write of the status of a large ReplicaSet. Each one causes a write of its Deployment, too.
_STATUS_PAUSE_S = 0.25


class ReplicaSetPlan(msgspec.Struct, frozen=True):
    """The pods to create, delete, adopt and release for one ReplicaSet, and its new status."""

    adopt: Sequence[Pod] = ()
    release: Sequence[Pod] = ()
    create: int = 0
    delete: Sequence[Pod] = ()
    status: dict[str, Any] = msgspec.field(default_factory=dict)  # without conditions
    again_s: float | None = None  # when the next pod becomes available


def plan_replicaset(
    replicaset: ReplicaSet,
    pods: Iterable[Pod],
    *,
    related: Iterable[Pod],
    pending_deletions: Collection[str] = (),
    now_s: float,
) -> ReplicaSetPlan:
    """Returns what to do now.

    `pods` are the pods of the namespace that may belong to the ReplicaSet. `related` are those of the same Deployment,
    which matter for the deletion order. `pending_deletions` has the UIDs of pods with a delete request of unknown
    outcome; they are deleted first.
    """
    claimed = claim_objects(replicaset, pods)
    counts = ReplicaCounts(claimed.owned)
    replica_plan = replace(
        plan_from_counts(replicaset, counts, now_s=now_s), adopt=claimed.adopt, release=claimed.release
    )
    if claimed.adopt:
        return replace(replica_plan, create=0)  # Adopted pods count from the next reconcile on.
    # Each plan ranks all pods, so a very large ReplicaSet deletes more than BURST of them.
    surplus = min(_surplus_pod_count(replicaset, counts), max(BURST, counts.replicas() // 20))
    if surplus <= 0:
        return replica_plan
    active = [pod for pod in claimed.owned if pod_rules.is_active(pod)]
    doubtful = [pod for pod in active if pod.metadata.uid in pending_deletions]
    others = [pod for pod in active if pod.metadata.uid not in pending_deletions]
    if desired_replicas(replicaset):  # As upstream, the order does not matter if all pods are deleted.
        others = pod_rules.pods_to_delete(others, surplus, related=related, now_s=now_s)
    return replace(replica_plan, delete=[*doubtful, *others][:surplus])


def plan_from_counts(replicaset: ReplicaSet, counts: ReplicaCounts, *, now_s: float) -> ReplicaSetPlan:
    """Returns the status of a ReplicaSet with the counted pods, and how many to create."""
    template = replicaset.spec.template.metadata if replicaset.spec.template else None
    unavailable, again_s = counts.ready_but_unavailable(replicaset.spec.minReadySeconds or 0, now_s)
    status = {
        "replicas": counts.replicas(),
        "fullyLabeledReplicas": counts.fully_labeled_replicas((template.labels if template else None) or {}),
        "readyReplicas": counts.ready,
        "availableReplicas": counts.ready - unavailable,
        "terminatingReplicas": counts.terminating,
        "observedGeneration": replicaset.metadata.generation or 0,
    }
    return ReplicaSetPlan(
        create=min(max(-_surplus_pod_count(replicaset, counts), 0), BURST), status=status, again_s=again_s
    )


class ReplicaSetController:
    """Creates and deletes the pods of ReplicaSets.

    Keys are ReplicaSets. Subclasses use other kinds, which differ only in their selector.
    """

    name = "replicaset"
    kind: Kind[Any] = REPLICASETS
    component = "replicaset-controller"
    tells_terminating = True  # whether the status has terminatingReplicas

    def __init__(self, context: Context) -> None:
        self._context = context
        self._replicasets: Informer[ReplicaSet] = context.informer(self.kind)
        self._pods = context.informer(COMPACT_PODS)
        self._pods.add_handler(self._update_pod_counts)
        self._owners = OwnerIndex(self._replicasets, self._pods)
        self._replicasets.add_index("controller", controller_uids)
        self._counts: dict[tuple[str, str], ReplicaCounts] = {}  # by the namespace and UID of the controller
        self._plan_pacing = ReconcilePacing(context.clock, pause_per_object_s=_PAUSE_PER_POD_S)
        self._status_pacing = ReconcilePacing(context.clock, pause_per_object_s=0.0, pause_min_s=_STATUS_PAUSE_S)
        self._control = PodControl(context, self.kind, component=self.component)

    def watches(self) -> Iterable[Watch]:
        return (
            Watch(self.kind, lambda replicaset: [key_of(replicaset)]),
            Watch(COMPACT_PODS, self._owners.owner_keys, can_change_replicas),
        )

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        replicaset = self._replicasets.get(key)
        if replicaset is None:
            self._control.forget_owner(key)
            self._plan_pacing.forget(key)
            self._status_pacing.forget(key)
            return None
        counts, now_s = self._replica_counts_of(replicaset), self._context.clock.now_s()
        if self._can_sync_from_counts_alone(replicaset, counts):
            replica_plan, examined = plan_from_counts(replicaset, counts, now_s=now_s), 0
            if _only_reports_progress(replicaset, replica_plan) and (left_s := self._status_pacing.pause_left_s(key)):
                return left_s
        elif left_s := self._plan_pacing.pause_left_s(key):
            return left_s
        else:
            pods = self._owners.controlled_or_adoptable(replicaset)
            pending = self._control.pending_deletions(key, pods)
            related = list(self._related_pods(replicaset))
            examined = max(len(pods), len(related))
            decide = partial(plan_replicaset, replicaset, pods, related=related, pending_deletions=pending, now_s=now_s)
            replica_plan = await compute_in_thread_if_large(examined, decide)
        await self._control.adopt_and_release(replicaset, replica_plan.adopt, replica_plan.release, writes)

        def make(place: str, suffix: str) -> dict[str, Any]:
            return pod_document(replicaset, self.kind, generate_name(f"{replicaset.metadata.name}-", suffix))

        failure = await self._control.create_pods(replicaset, [""] * replica_plan.create, make, writes)
        failure = failure or await self._control.delete_pods(replicaset, replica_plan.delete, writes)
        # Write the status even if creating or deleting pods failed.
        await self._write_status(replicaset, replica_plan.status, failure, writes)
        if failure:
            raise failure[1]
        self._plan_pacing.start_pause(key, examined)
        return replica_plan.again_s

    def _update_pod_counts(self, type_: str, old: Pod | None, new: Pod) -> None:
        """Updates the counts for an event of a pod."""
        for pod, change in ((old, -1), (None if type_ == "DELETED" else new, 1)):
            if pod is not None and (controller := controller_of(pod)) and controller.kind == self.kind.name:
                key = pod.metadata.namespace, controller.uid
                counts = self._counts.get(key) or self._counts.setdefault(key, ReplicaCounts())
                counts.count_pod(pod, change)
                if not counts.pods:
                    del self._counts[key]

    def _replica_counts_of(self, replicaset: ReplicaSet) -> ReplicaCounts:
        return self._counts.get((replicaset.metadata.namespace, replicaset.metadata.uid)) or ReplicaCounts()

    def _can_sync_from_counts_alone(self, replicaset: ReplicaSet, counts: ReplicaCounts) -> bool:
        """Whether no pod has to be deleted, adopted or released."""
        if replicaset.metadata.deletionTimestamp is not None:
            return True
        selector = selector_of(replicaset)
        return (
            _surplus_pod_count(replicaset, counts) <= 0
            and sum(counts.pods.values()) == len(self._owners.controlled_by(replicaset))
            and all(selector is not None and selector.matches(dict(labels)) for labels in counts.pods)
            and all(map(is_terminating, self._owners.matching_orphans(replicaset)))
        )

    def _related_pods(self, replicaset: ReplicaSet) -> Iterator[Pod]:
        """Yields the pods of all ReplicaSets of the same Deployment; as upstream, none without a Deployment."""
        for uid in controller_uids(replicaset):
            for sibling in self._replicasets.by_index("controller", uid):
                yield from self._owners.controlled_by(sibling).values()

    async def _write_status(
        self,
        replicaset: ReplicaSet,
        counts: dict[str, Any],
        failure: Failure | None,
        writes: Writes,
    ) -> None:
        conditions = self._updated_conditions(replicaset, failure)
        old = replicaset.status
        if not self.tells_terminating:
            counts = {name: count for name, count in counts.items() if name != "terminatingReplicas"}
        status = counts | {"conditions": conditions or None}
        if old is not None and msgspec.convert(status, type(old)) == old:
            return
        meta = replicaset.metadata
        patch = {"metadata": {"uid": meta.uid}, "status": status}
        await writes.patch(self.kind, meta.name, patch, namespace=meta.namespace, subresource="status")
        self._status_pacing.start_pause(
            key_of(replicaset), counts["replicas"] + (counts.get("terminatingReplicas") or 0)
        )

    def _updated_conditions(self, replicaset: ReplicaSet, failure: Failure | None) -> list[dict[str, Any]]:
        conditions = condition_documents(replicaset)
        if failure is None:
            return [condition for condition in conditions if condition["type"] != "ReplicaFailure"]
        reason, error = failure
        previous = find_condition(replicaset, "ReplicaFailure")
        # The message names another pod each time, so it alone does not justify a write.
        if previous is None or previous.reason != reason:
            condition = {"type": "ReplicaFailure", "status": "True", "reason": reason, "message": error.message}
            set_condition(conditions, condition, timestamp(self._context.clock))
        return conditions


def can_change_replicas(type_: str, old: Pod | None, new: Pod) -> bool:
    """Whether an event of a pod can change the number of replicas, or of those that are ready."""
    if old is None or type_ != "MODIFIED":
        return True
    return _replica_relevant_fields(old) != _replica_relevant_fields(new)


def _surplus_pod_count(replicaset: ReplicaSet, counts: ReplicaCounts) -> int:
    """Returns how many pods to delete; negative: to create."""
    return 0 if replicaset.metadata.deletionTimestamp is not None else counts.replicas() - desired_replicas(replicaset)


def _only_reports_progress(replicaset: ReplicaSet, replica_plan: ReplicaSetPlan) -> bool:
    """Whether a plan only reports that pods are on their way, which can wait for a moment."""
    status = replica_plan.status
    is_observed = replicaset.status is not None and replicaset.status.observedGeneration == status["observedGeneration"]
    is_complete = status["availableReplicas"] == desired_replicas(replicaset) and not status["terminatingReplicas"]
    return is_observed and not replica_plan.create and not is_complete


def _replica_relevant_fields(pod: Pod) -> tuple[Any, ...]:
    meta = pod.metadata
    return (
        meta.uid,
        meta.labels,
        meta.ownerReferences,
        meta.deletionTimestamp is None,
        pod_rules.phase(pod),
        pod_rules.ready_since_s(pod),
    )
