"""The Deployment controller: runs one ReplicaSet for each pod template, and performs rollouts from old to new ones.

    Deployment ──plan──▶ Actions ──▶ create / scale / annotate / delete ReplicaSets, write status

`plan_deployment` returns only the next step. Each step changes a ReplicaSet, and that change triggers the next
reconcile. A ReplicaSet is named DEPLOYMENT-HASH after its template, so a repeated create (after a lost response, or by
two leaders) finds the existing one. `kubectl rollout undo` needs no code here: it writes the old template, whose
ReplicaSet is then found again.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import msgspec

from minik8s.api.apps_v1 import DEPLOYMENTS, REPLICASETS, Deployment, ReplicaSet
from minik8s.api.conditions import find_condition
from minik8s.api.core_v1 import Pod
from minik8s.api.errors import StatusError
from minik8s.api.meta_v1 import controller_of, key_of
from minik8s.api.pod_phases import has_ended
from minik8s.client.compact_pods import COMPACT_PODS
from minik8s.client.controller import Writes
from minik8s.client.events import NORMAL, WARNING
from minik8s.client.victims import Victim
from minik8s.control.controllers.shared import pod_states as pod_rules
from minik8s.control.controllers.shared.adoption import adopt_and_release
from minik8s.control.controllers.shared.context import Context, Watch
from minik8s.control.controllers.shared.controller_refs import claim_objects, controller_key, owner_reference
from minik8s.control.controllers.shared.live_checks import has_same_spec
from minik8s.control.controllers.shared.selector_indexes import OwnerIndex
from minik8s.control.controllers.workloads import deployment_revisions, rollout
from minik8s.control.controllers.workloads.deployment_status import (
    StatusPlan,
    calculate_status,
    creation_failure_status,
    is_rollout_complete,
)

_NAME_CHARS_MAX = 253


@dataclass(slots=True)
class DeploymentActions:
    """The next step of a Deployment: changes of its ReplicaSets and its status."""

    create: dict[str, Any] | None = None  # a ReplicaSet
    scale: dict[str, int] = field(default_factory=dict)  # ReplicaSet's name → size
    annotate: dict[str, dict[str, str]] = field(default_factory=dict)  # ReplicaSet's name → annotations
    steady: dict[str, int] = field(default_factory=dict)  # ReplicaSet's name → minReadySeconds
    revision: int = 0  # new value of the Deployment's revision annotation; 0: unchanged
    delete: list[ReplicaSet] = field(default_factory=list)  # old ReplicaSets beyond revisionHistoryLimit
    status: StatusPlan | None = None


def plan_deployment(
    deployment: Deployment,
    replicasets: Sequence[ReplicaSet],
    *,
    old_pods_exist: bool,
    collisions: int = 0,
    now_s: float,
) -> DeploymentActions:
    """Returns the next step.

    `replicasets` are those that the Deployment owns. `old_pods_exist`: ReplicaSets of earlier templates still have
    pods.
    """
    actions = DeploymentActions()
    bounds = rollout.rollout_bounds(deployment)
    recreate = rollout.is_recreate(deployment)
    new = deployment_revisions.find_new_replicaset(deployment, replicasets)
    old = [replicaset for replicaset in replicasets if replicaset is not new]
    revision = max((deployment_revisions.revision_of(replicaset) for replicaset in old), default=0) + 1
    rollout_to = ""
    if deployment.metadata.deletionTimestamp is None:
        if deployment.spec.paused or rollout.is_scaling_event(bounds, replicasets):
            sizes = rollout.scale_proportionally(bounds, new, old, rolling=not recreate)
            actions.scale = _sizes_to_write(sizes, bounds, replicasets)
        elif recreate and (
            old_sizes := {replicaset.metadata.name: 0 for replicaset in old if rollout.desired_replicas(replicaset) > 0}
        ):
            actions.scale = old_sizes
        elif new is None:
            if not (recreate and old_pods_exist):
                actions.create = _new_replicaset_document(
                    deployment, bounds, old, revision=revision, collisions=collisions
                )
                actions.revision = revision
        elif not (recreate and old_pods_exist):
            actions.scale = rollout.scale_up_new(bounds, new, old) or rollout.scale_down_old(bounds, new, old)
        if new is not None:
            rollout_to = _plan_annotations(actions, deployment, bounds, new, revision=revision)
    created = actions.create["metadata"]["name"] if actions.create else ""
    actions.status = calculate_status(
        deployment, bounds, new, old, collisions=collisions, created=created, rollout_to=rollout_to, now_s=now_s
    )
    is_at_rest = deployment.spec.paused or is_rollout_complete(bounds, actions.status.status)
    if is_at_rest and deployment.metadata.deletionTimestamp is None:
        actions.delete = _replicasets_to_clean_up(deployment, old)
    return actions


class DeploymentController:
    """Creates and scales the ReplicaSets of Deployments. Keys are Deployments."""

    name = "deployment"

    def __init__(self, context: Context) -> None:
        self._context = context
        self._deployments = context.informer(DEPLOYMENTS)
        self._replicasets = context.informer(REPLICASETS)
        self._owners = OwnerIndex(self._deployments, self._replicasets)
        self._pod_owners = OwnerIndex(self._replicasets, context.informer(COMPACT_PODS))

    def watches(self) -> Iterable[Watch]:
        return (
            Watch(DEPLOYMENTS, lambda deployment: [key_of(deployment)]),
            Watch(REPLICASETS, self._owners.owner_keys),
            Watch(COMPACT_PODS, self._keys_of_pod),
        )

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        deployment = self._deployments.get(key)
        if deployment is None:
            return None
        claimed = claim_objects(deployment, self._owners.controlled_or_adoptable(deployment))
        await adopt_and_release(
            self._context.client,
            deployment,
            DEPLOYMENTS,
            REPLICASETS,
            adopt=claimed.adopt,
            let_go=claimed.release,
            writes=writes,
        )
        new = deployment_revisions.find_new_replicaset(deployment, claimed.owned)
        old = [replicaset for replicaset in claimed.owned if replicaset is not new]
        actions = plan_deployment(
            deployment,
            claimed.owned,
            old_pods_exist=rollout.is_recreate(deployment) and any(map(self._has_unfinished_pods, old)),
            collisions=(deployment.status and deployment.status.collisionCount) or 0,
            now_s=self._context.clock.now_s(),
        )
        if claimed.adopt:
            return None  # the adopted ReplicaSets trigger another reconcile
        await self._apply_actions(deployment, claimed.owned, actions, writes)
        return actions.status.again_s if actions.status else None

    async def _apply_actions(
        self, deployment: Deployment, replicasets: Sequence[ReplicaSet], actions: DeploymentActions, writes: Writes
    ) -> None:
        namespace = deployment.metadata.namespace
        by_name = {replicaset.metadata.name: replicaset for replicaset in replicasets}
        if actions.create is not None:
            await self._create_replicaset(deployment, actions.create, writes)
        bounds = rollout.rollout_bounds(deployment)
        for name in sorted({*actions.scale, *actions.annotate, *actions.steady}, key=str):
            replicaset = by_name[name]
            annotations = actions.annotate.get(name, {})
            # A delayed write must fail if the ReplicaSet has changed: its size may be outdated.
            meta = {"uid": replicaset.metadata.uid, "resourceVersion": replicaset.metadata.resourceVersion}
            patch: dict[str, Any] = {"metadata": meta, "spec": {}}
            if name in actions.steady:
                patch["spec"]["minReadySeconds"] = actions.steady[name]
            desired, current = actions.scale.get(name), rollout.desired_replicas(replicaset)
            if desired is not None:
                annotations = annotations | deployment_revisions.scale_annotations(bounds.replicas, bounds.max_replicas)
                patch["spec"]["replicas"] = desired
            patch["metadata"]["annotations"] = annotations
            await writes.patch(REPLICASETS, name, patch, namespace=namespace)
            if desired is not None and desired != current:
                self._emit_scaling_event(deployment, name, current, desired)
        if actions.revision and actions.revision != deployment_revisions.revision_of(deployment):
            annotation = {"annotations": {deployment_revisions.REVISION: str(actions.revision)}}
            await writes.patch(
                DEPLOYMENTS,
                deployment.metadata.name,
                {"metadata": {"uid": deployment.metadata.uid} | annotation},
                namespace=namespace,
                subresource="status",  # A write of the main resource would increase the generation.
            )
        is_still_wanted = partial(has_same_spec, self._context.client, DEPLOYMENTS, deployment)
        for victim in await Victim.confirmed(REPLICASETS, actions.delete, is_still_wanted):
            await victim.delete(writes)
        if actions.status is not None:
            await self._write_status(deployment, actions.status.status, writes)

    async def _create_replicaset(self, deployment: Deployment, document: dict[str, Any], writes: Writes) -> None:
        name, namespace = document["metadata"]["name"], document["metadata"]["namespace"]
        try:
            await writes.create(REPLICASETS, document)
        except StatusError as error:
            if error.reason != "AlreadyExists":
                message = f'Failed to create new replica set "{name}": {error.message}'
                self._emit_event(deployment, WARNING, "ReplicaSetCreateError", message)
                if failed := creation_failure_status(deployment, message, self._context.clock.now_s()):
                    await self._write_status(deployment, failed, writes)
                raise
            live = await self._context.client.get(REPLICASETS, name, namespace=namespace)
            controller = controller_of(live)
            is_ours = controller is not None and controller.uid == deployment.metadata.uid
            if is_ours and deployment_revisions.find_new_replicaset(deployment, [live]) is not None:
                return  # created by an earlier request; the cache will show it
            # As upstream: the name is taken, by a hash collision or a foreign object. collisionCount changes the next
            # name.
            collisions = ((deployment.status and deployment.status.collisionCount) or 0) + 1
            await self._write_status(deployment, {"collisionCount": collisions}, writes)
            raise
        if replicas := document["spec"]["replicas"]:
            self._emit_scaling_event(deployment, name, 0, replicas)

    async def _write_status(self, deployment: Deployment, status: dict[str, Any], writes: Writes) -> None:
        before = msgspec.to_builtins(deployment.status) if deployment.status else {}
        if all((before.get(key) or None) == (value or None) for key, value in status.items()):
            return
        meta = deployment.metadata
        patch = {"metadata": {"uid": meta.uid}, "status": status}
        await writes.patch(DEPLOYMENTS, meta.name, patch, namespace=meta.namespace, subresource="status")

    def _has_unfinished_pods(self, replicaset: ReplicaSet) -> bool:
        pods = self._pod_owners.controlled_by(replicaset).values()
        return any(not has_ended(pod) for pod in pods)

    def _keys_of_pod(self, pod: Pod) -> Iterable[str]:
        """Returns the Deployment of an ended pod if its strategy is Recreate, which waits for old pods to be gone."""
        if pod_rules.is_active(pod) or (owner := controller_key(pod, REPLICASETS)) is None:
            return ()
        replicaset = self._replicasets.get(owner)
        key = controller_key(replicaset, DEPLOYMENTS) if replicaset else None
        deployment = self._deployments.get(key) if key else None
        return [key] if key and deployment and rollout.is_recreate(deployment) else ()

    def _emit_scaling_event(self, deployment: Deployment, name: str, before: int, after: int) -> None:
        direction = "up" if after > before else "down"
        message = f"Scaled {direction} replica set {name} from {before} to {after}"
        self._emit_event(deployment, NORMAL, "ScalingReplicaSet", message)

    def _emit_event(self, deployment: Deployment, type_: str, reason: str, message: str) -> None:
        self._context.events.event(deployment, type_, reason, message, component="deployment-controller")


def _new_replicaset_document(
    deployment: Deployment, bounds: rollout.RolloutBounds, old: Sequence[ReplicaSet], *, revision: int, collisions: int
) -> dict[str, Any]:
    """Returns the ReplicaSet for the current template, as large as the rollout allows."""
    pod_template_hash = deployment_revisions.template_hash(deployment, collisions)
    prefix = (deployment.metadata.name)[: _NAME_CHARS_MAX - len(pod_template_hash) - 1]
    name = f"{prefix.rstrip('.')}-{pod_template_hash}"
    template = msgspec.to_builtins(deployment.spec.template)
    meta = template.setdefault("metadata", {})
    meta["labels"] = {**(meta.get("labels") or {}), deployment_revisions.TEMPLATE_HASH: pod_template_hash}
    selector = msgspec.to_builtins(deployment.spec.selector)
    selector["matchLabels"] = {
        **(selector.get("matchLabels") or {}),
        deployment_revisions.TEMPLATE_HASH: pod_template_hash,
    }
    spec = {
        "replicas": min(rollout.surge_room(bounds, old), bounds.replicas),
        "selector": selector,
        "template": template,
        "minReadySeconds": deployment.spec.minReadySeconds or 0,
    }
    annotations = deployment_revisions.new_replicaset_annotations(
        deployment, None, revision=revision, desired=bounds.replicas, maximum=bounds.max_replicas
    )
    return {
        "metadata": {
            "name": name,
            "namespace": deployment.metadata.namespace,
            "labels": meta["labels"],
            "annotations": annotations,
            "ownerReferences": [owner_reference(deployment, DEPLOYMENTS)],
        },
        "spec": spec,
    }


def _plan_annotations(
    actions: DeploymentActions, deployment: Deployment, bounds: rollout.RolloutBounds, new: ReplicaSet, *, revision: int
) -> str:
    """Adds annotation updates for `new` to the actions. Returns its name if a rollout to it begins now."""
    revision = max(revision, deployment_revisions.revision_of(new))
    desired = deployment_revisions.annotated_desired_replicas(new)
    maximum = deployment_revisions.annotated_max_replicas(new)
    annotations = deployment_revisions.new_replicaset_annotations(
        deployment,
        new,
        revision=revision,
        desired=bounds.replicas if desired is None else desired,
        maximum=bounds.max_replicas if maximum is None else maximum,
    )
    if annotations != (new.metadata.annotations or {}):
        actions.annotate[new.metadata.name] = annotations
    if (new.spec.minReadySeconds or 0) != (deployment.spec.minReadySeconds or 0):
        actions.steady[new.metadata.name] = deployment.spec.minReadySeconds or 0
    actions.revision = revision
    progressing = find_condition(deployment, "Progressing")
    # A rollout to another template restarts the progress deadline.
    is_new_revision = progressing is None or revision > deployment_revisions.revision_of(deployment)
    return new.metadata.name if is_new_revision else ""


def _sizes_to_write(
    sizes: dict[str, int], bounds: rollout.RolloutBounds, replicasets: Sequence[ReplicaSet]
) -> dict[str, int]:
    """Leaves out each ReplicaSet that has its size already, unless the next scaling needs its annotations updated."""
    changed = {}
    for replicaset in replicasets:
        size = sizes.get(replicaset.metadata.name)
        if size is None:
            continue
        is_outdated = size > 0 and deployment_revisions.annotated_desired_replicas(replicaset) != bounds.replicas
        if len(sizes) > 1:  # The annotation max-replicas matters only for the shares of several ReplicaSets.
            is_outdated |= deployment_revisions.annotated_max_replicas(replicaset) != bounds.max_replicas
        if is_outdated or size != rollout.desired_replicas(replicaset):
            changed[replicaset.metadata.name] = size
    return changed


def _replicasets_to_clean_up(deployment: Deployment, old: Sequence[ReplicaSet]) -> list[ReplicaSet]:
    """Returns the oldest empty ReplicaSets beyond revisionHistoryLimit."""
    limit = deployment.spec.revisionHistoryLimit
    if limit is None or limit == 2**31 - 1:
        return []
    old = sorted(
        (replicaset for replicaset in old if replicaset.metadata.deletionTimestamp is None),
        key=lambda replicaset: (
            deployment_revisions.revision_of(replicaset),
            str(replicaset.metadata.creationTimestamp),
            replicaset.metadata.name,
        ),
    )
    return [
        replicaset
        for replicaset in old[: max(0, len(old) - limit)]
        if rollout.desired_replicas(replicaset) == 0
        and not (replicaset.status and replicaset.status.replicas)
        and rollout.is_status_current(replicaset)
    ]
