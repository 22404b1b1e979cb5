"""The StatefulSet controller: runs pods with stable names, and creates, updates and deletes them in order.

    pods ──plan──▶ ordinals to create, each of a revision; pods to delete; status

By upstream's rules: pods are created from the lowest ordinal up, and deleted or updated from the highest down. With
OrderedReady this happens one at a time, and each pod waits until those below it are available. An ordinal never has two
pods, because the name stays taken until the old pod is gone. The claims of a pod are created before it, and deleted by
the retention policy (`stateful_claims`).
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import msgspec

from minik8s.api.apps_v1 import CONTROLLERREVISIONS, STATEFULSETS, StatefulSet
from minik8s.api.conditions import is_ready
from minik8s.api.core_v1 import PERSISTENTVOLUMECLAIMS, PODS, PersistentVolumeClaim, Pod
from minik8s.api.errors import StatusError
from minik8s.api.meta_v1 import ObjectWithMetadata, is_terminating, key_of
from minik8s.api.pod_phases import has_ended
from minik8s.client.compact_pods import COMPACT_PODS
from minik8s.client.controller import Writes
from minik8s.client.events import NORMAL
from minik8s.client.independent_writes import defer_write_errors
from minik8s.control.controllers.shared import pod_states as pod_rules
from minik8s.control.controllers.shared.concurrent_writes import write_concurrently
from minik8s.control.controllers.shared.context import Context, Watch
from minik8s.control.controllers.shared.controller_refs import claim_objects
from minik8s.control.controllers.shared.pod_control import BURST, PodControl
from minik8s.control.controllers.shared.reconcile_pacing import ReconcilePacing
from minik8s.control.controllers.shared.selector_indexes import OwnerIndex
from minik8s.control.controllers.workloads import stateful_pods
from minik8s.control.controllers.workloads.revision_history import RevisionHistory, WorkloadRevisions
from minik8s.control.controllers.workloads.stateful_claims import StatefulSetClaimControl
from minik8s.control.controllers.workloads.stateful_pods import revision_of


@dataclass(slots=True)
class StatefulSetPlan:
    """The pods to create, delete, adopt and release for one StatefulSet, and its new status."""

    adopt: Sequence[Pod] = ()
    release: Sequence[Pod] = ()
    create: dict[int, str] = field(default_factory=dict)  # ordinal → name of its revision
    delete: list[Pod] = field(default_factory=list)
    kept: list[Pod] = field(default_factory=list)  # pods within spec.replicas that stay
    mislabeled: list[Pod] = field(default_factory=list)  # those of them that lack the label with their name
    surplus: list[Pod] = field(default_factory=list)  # pods beyond spec.replicas, the highest first
    status: dict[str, Any] = field(default_factory=dict)
    again_s: float | None = None


def plan_statefulset(
    statefulset: StatefulSet, pods: Iterable[Pod], *, current: str, update: str, now_s: float
) -> StatefulSetPlan:
    """Returns what to do now.

    `update` is the revision of the current template, and `current` the one that is being replaced by a rollout.
    """
    numbers = ((stateful_pods.ordinal_of(statefulset, pod.metadata.name), pod) for pod in pods)
    by_name = {pod.metadata.name: number for number, pod in numbers if number is not None}
    claimed = claim_objects(statefulset, [pod for pod in pods if pod.metadata.name in by_name])
    if claimed.adopt:
        return StatefulSetPlan(claimed.adopt, claimed.release)  # adopted pods count from the next reconcile on
    start = (statefulset.spec.ordinals and statefulset.spec.ordinals.start) or 0
    count = 1 if statefulset.spec.replicas is None else statefulset.spec.replicas
    owned = {by_name[pod.metadata.name]: pod for pod in claimed.owned}
    ordinals = range(start, start + count)
    min_ready_s = statefulset.spec.minReadySeconds or 0
    waits = {number: _available_in_s(pod, min_ready_s, now_s) for number, pod in owned.items()}
    actions = StatefulSetPlan(
        release=claimed.release, again_s=min((wait for wait in waits.values() if wait), default=None)
    )
    actions.kept = [pod for number, pod in owned.items() if number in ordinals]
    actions.mislabeled = [pod for pod in actions.kept if pod_rules.is_active(pod) and not _has_identity(pod)]
    actions.surplus = [owned[number] for number in sorted(owned, reverse=True) if number not in ordinals]
    available = {number for number, wait in waits.items() if wait == 0}
    ready = {number for number in available if not is_terminating(owned[number])}
    actions.status = _statefulset_status(statefulset, owned, available, len(ordinals), current=current, update=update)
    is_ordered = statefulset.spec.podManagementPolicy != "Parallel"
    is_complete = _plan_scale_up(actions, ordinals, owned, ready, is_ordered=is_ordered)
    _choose_revisions(actions, statefulset, start, current=current, update=update)
    if is_complete and _plan_scale_down(
        actions, ready={owned[number].metadata.name for number in ready}, is_ordered=is_ordered
    ):
        _plan_rolling_update(actions, statefulset, ordinals, owned, ready, update=update)
    return actions


class StatefulSetController:
    """Creates, updates and deletes the pods of StatefulSets in order, and creates their claims.

    Keys are StatefulSets.
    """

    name = "statefulset"

    def __init__(self, context: Context) -> None:
        self._context = context
        self._statefulsets = context.informer(STATEFULSETS)
        self._pods = context.informer(COMPACT_PODS)
        self._revisions = context.informer(CONTROLLERREVISIONS)
        self._owners = OwnerIndex(self._statefulsets, self._pods)
        self._pacing = ReconcilePacing(context.clock, pause_per_object_s=100e-6)
        self._control = PodControl(
            context, STATEFULSETS, component="statefulset-controller", wording=_pod_event_message
        )
        self._claims = StatefulSetClaimControl(context, self._control)
        self._history = RevisionHistory(context, STATEFULSETS, label="controller.kubernetes.io/hash")

    def watches(self) -> Iterable[Watch]:
        return (
            Watch(STATEFULSETS, lambda statefulset: [key_of(statefulset)]),
            Watch(COMPACT_PODS, self._owners.owner_keys),
            Watch(PERSISTENTVOLUMECLAIMS, self._keys_of_claim),
            self._history.revision_watch(),
        )

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        statefulset = self._statefulsets.get(key)
        if statefulset is None:
            self._control.forget_owner(key)
            self._pacing.forget(key)
            return None
        if left_s := self._pacing.pause_left_s(key):
            return left_s
        candidates = self._owners.controlled_or_adoptable(statefulset)
        if statefulset.metadata.deletionTimestamp is not None:
            self._pacing.start_pause(key, len(candidates))
            return await self._report_during_deletion(statefulset, candidates, writes)
        if await self._control.retry_unconfirmed_deletions(statefulset, candidates, writes):
            return None  # the changed pods trigger another reconcile
        history = await self._history.sync_revisions(statefulset, writes)
        revisions = _templates_by_revision(history)
        assert history.current is not None
        update = history.current.metadata.name
        current_revision = (statefulset.status and statefulset.status.currentRevision) or ""
        current = current_revision if current_revision in revisions else update
        decided = plan_statefulset(
            statefulset, candidates, current=current, update=update, now_s=self._context.clock.now_s()
        )
        await self._control.adopt_and_release(statefulset, decided.adopt, decided.release, writes)
        if decided.adopt:
            return None
        live = {revision_of(pod) for pod in candidates} | {current, update}
        # As upstream, the history stays short even while pods cannot be created.
        with defer_write_errors() as attempt:
            with attempt():
                await self._apply_plan(statefulset, decided, revisions, writes)
            with attempt():
                await self._history.truncate_history(statefulset, history, live, writes, keeps_live=True)
        self._pacing.start_pause(key, len(candidates))
        return decided.again_s

    async def _report_during_deletion(
        self, statefulset: StatefulSet, pods: Sequence[Pod], writes: Writes
    ) -> float | None:
        """Writes only the status, as upstream."""
        status = statefulset.status
        current = (status and status.currentRevision) or ""
        update = (status and status.updateRevision) or ""
        if self._revisions.get(f"{statefulset.metadata.namespace}/{current}") is None:
            current = update  # The garbage collector has deleted that revision.
        decided = plan_statefulset(statefulset, pods, current=current, update=update, now_s=self._context.clock.now_s())
        await self._write_status(statefulset, decided.status, writes)
        return decided.again_s

    async def _apply_plan(
        self, statefulset: StatefulSet, decided: StatefulSetPlan, revisions: Mapping[str, Any], writes: Writes
    ) -> None:
        def make(place: str, suffix: str) -> dict[str, Any]:
            revision = decided.create[int(place)]
            return stateful_pods.stateful_pod_document(
                statefulset, int(place), template=revisions[revision], revision=revision
            )

        refusals = await self._claims.update_owners(statefulset, decided.kept, writes, surplus=False)
        refusals |= await self._claims.update_owners(statefulset, decided.surplus, writes, surplus=True)
        # Keep pods whose claims could not be updated: the claims would be kept or deleted against the retention policy.
        delete = [pod for pod in decided.delete if pod.metadata.name not in refusals]
        ready = []
        for number in (*decided.create, *_pending_ordinals(statefulset, decided.kept)):
            try:
                if await self._claims.create_missing_claims(statefulset, number, writes) and number in decided.create:
                    ready.append(str(number))
            except StatusError as error:
                refusals[str(number)] = error
        failure = await self._control.create_pods(statefulset, ready, make, writes)
        failure = failure or await self._control.delete_pods(statefulset, delete, writes)
        await self._write_status(statefulset, decided.status, writes)
        if failure:
            raise failure[1]
        await write_concurrently(decided.mislabeled, lambda pod: self._restore_identity(statefulset, pod, writes))
        for refusal in refusals.values():
            raise refusal

    async def _restore_identity(self, statefulset: StatefulSet, pod: Pod, writes: Writes) -> None:
        """Gives a pod the labels with its name and ordinal, by which a Service can select this one pod."""
        name = pod.metadata.name
        ordinal = stateful_pods.ordinal_of(statefulset, name)
        labels = {stateful_pods.POD_NAME: name, stateful_pods.POD_INDEX: str(ordinal)}
        patch = {"metadata": {"uid": pod.metadata.uid, "labels": labels}}
        await writes.patch(PODS, name, patch, namespace=pod.metadata.namespace)
        self._control.emit_event(
            statefulset, NORMAL, "SuccessfulUpdate", _pod_event_message("update", statefulset, name, "")
        )

    async def _write_status(self, statefulset: StatefulSet, status: dict[str, Any], writes: Writes) -> None:
        old = msgspec.to_builtins(statefulset.status) if statefulset.status else {}
        if all(old.get(name) == value for name, value in status.items()):
            return
        meta = statefulset.metadata
        # A delayed write must fail if the object has changed: it would restore an old currentRevision.
        patch = {"metadata": {"uid": meta.uid, "resourceVersion": meta.resourceVersion}, "status": status}
        await writes.patch(STATEFULSETS, meta.name, patch, namespace=meta.namespace, subresource="status")

    def _keys_of_claim(self, one: PersistentVolumeClaim) -> Iterable[str]:
        for key, statefulset in self._statefulsets.items.items():
            if statefulset.metadata.namespace == one.metadata.namespace and stateful_pods.is_claim_of_set(
                statefulset, one
            ):
                yield key


def _pending_ordinals(statefulset: StatefulSet, pods: Iterable[Pod]) -> Iterable[int]:
    """Returns the ordinals of Pending pods, which may wait for a deleted claim."""
    for pod in pods:
        number = stateful_pods.ordinal_of(statefulset, pod.metadata.name)
        if number is not None and pod_rules.is_active(pod) and pod_rules.phase(pod) == "Pending":
            yield number


def _plan_scale_up(
    actions: StatefulSetPlan, ordinals: range, owned: Mapping[int, Pod], ready: set[int], *, is_ordered: bool
) -> bool:
    """Adds the ordinals to create and finished pods to replace to the plan.

    Returns whether other changes may follow.
    """
    for number in ordinals:
        pod = owned.get(number)
        if pod is None:
            actions.create[number] = ""
        elif has_ended(pod) and not is_terminating(pod):
            actions.delete.append(pod)
        elif number in ready:
            continue
        if is_ordered or len(actions.create) >= BURST:
            return False
    return True


def _choose_revisions(
    actions: StatefulSetPlan, statefulset: StatefulSet, start: int, *, current: str, update: str
) -> None:
    """Sets the revision of each new pod. Below the partition of a rolling update, that is the previous one.

    As upstream, a rolling update without settings has its partition at the number of pods that are not updated yet.
    """
    partition = _update_partition(statefulset)
    strategy = statefulset.spec.updateStrategy
    if strategy is not None and strategy.type == "RollingUpdate" and strategy.rollingUpdate is None:
        partition = actions.status["currentReplicas"] or 0
    actions.create = {number: current if number - start < partition else update for number in actions.create}


def _plan_scale_down(actions: StatefulSetPlan, *, ready: Collection[str], is_ordered: bool) -> bool:
    """Adds surplus pods to delete to the plan, the highest first. Returns whether a rolling update may follow."""
    staying = [pod for pod in actions.surplus if not is_terminating(pod)]
    if not is_ordered:
        actions.delete += staying[:BURST]
        return not staying
    if staying and len(staying) == len(actions.surplus):
        highest, *rest = staying
        # As upstream: a pod that is not ready is deleted only once all pods below it are ready.
        if highest.metadata.name in ready or all(pod.metadata.name in ready for pod in rest):
            actions.delete.append(highest)
    return not actions.surplus


def _plan_rolling_update(
    actions: StatefulSetPlan,
    statefulset: StatefulSet,
    ordinals: range,
    owned: Mapping[int, Pod],
    ready: set[int],
    *,
    update: str,
) -> None:
    """Adds the highest pod of an old revision to the deletions, unless a pod above it is unavailable.

    As upstream with the feature MaxUnavailableStatefulSet off: one pod at a time, whatever maxUnavailable says.
    """
    strategy = statefulset.spec.updateStrategy
    if strategy is not None and strategy.type == "OnDelete":
        return
    for number in reversed(ordinals[_update_partition(statefulset) :]):
        pod = owned.get(number)
        if pod is not None and revision_of(pod) != update and pod_rules.is_active(pod):
            actions.delete.append(pod)
            return
        if number not in ready:
            return


def _update_partition(statefulset: StatefulSet) -> int:
    strategy = statefulset.spec.updateStrategy
    return (strategy and strategy.rollingUpdate and strategy.rollingUpdate.partition) or 0


def _statefulset_status(
    statefulset: StatefulSet, owned: Mapping[int, Pod], available: set[int], desired: int, *, current: str, update: str
) -> dict[str, Any]:
    revisions = [revision_of(pod) for pod in owned.values() if not is_terminating(pod)]
    updated = revisions.count(update)
    strategy = statefulset.spec.updateStrategy
    ready = sum(map(_is_running_and_ready, owned.values()))
    if updated == len(owned) == ready == desired and not (strategy and strategy.type == "OnDelete"):
        current = update  # the rollout is complete
    # None removes a field that upstream omits.
    return {
        "observedGeneration": statefulset.metadata.generation or 0,
        "replicas": len(owned),
        "readyReplicas": ready or None,
        "availableReplicas": len(available),
        "currentReplicas": revisions.count(current) or None,
        "updatedReplicas": updated or None,
        "currentRevision": current,
        "updateRevision": update,
        "collisionCount": (statefulset.status and statefulset.status.collisionCount) or 0,
    }


def _available_in_s(pod: Pod, min_ready_s: int, now_s: float) -> float | None:
    """Returns the seconds as `pod_states.available_in_s`; None for a pod that does not run."""
    return pod_rules.available_in_s(pod, min_ready_s, now_s) if _is_running_and_ready(pod) else None


def _is_running_and_ready(pod: Pod) -> bool:
    return pod_rules.phase(pod) == "Running" and is_ready(pod)


def _has_identity(pod: Pod) -> bool:
    return (pod.metadata.labels or {}).get(stateful_pods.POD_NAME) == pod.metadata.name


def _templates_by_revision(history: WorkloadRevisions) -> dict[str, Any]:
    """Returns the pod templates of all revisions, by revision name."""
    revisions = [*history.old, *([history.current] if history.current else [])]
    return {revision.metadata.name: _revision_template(revision.data) for revision in revisions}


def _revision_template(data: Any) -> dict[str, Any]:
    return {name: value for name, value in data["spec"]["template"].items() if name != "$patch"}


def _pod_event_message(verb: str, owner: ObjectWithMetadata, pod: str, error: str) -> str:
    outcome = f"failed error: {error}" if error else "successful"
    return f"{verb.capitalize()} Pod {pod} in StatefulSet {owner.metadata.name} {outcome}"
