"""Computes the status of a Deployment: replica counts, and the conditions Available, Progressing and ReplicaFailure.

Pure.

Reasons and messages are upstream's, because `kubectl rollout status` and users' alerts depend on them.
"""

from collections.abc import Sequence
from typing import Any

import msgspec

from minik8s.api.apps_v1 import Deployment, DeploymentStatus, ReplicaSet, ReplicaSetStatus
from minik8s.api.conditions import condition_documents, conditions_of, set_condition
from minik8s.api.syntax.duration import timestamp_to_epoch_s
from minik8s.control.controllers.workloads.rollout import RolloutBounds, desired_replicas
from minik8s.kit.time.clock import rfc3339

NEW_AVAILABLE = "NewReplicaSetAvailable"
DEADLINE_EXCEEDED = "ProgressDeadlineExceeded"

Condition = dict[str, Any]

_NO_DEADLINE = 2**31 - 1  # upstream's "none"


class StatusPlan(msgspec.Struct, frozen=True):
    """The new status of a Deployment, and when to check its progress deadline again."""

    status: dict[str, Any]
    again_s: float | None


def calculate_status(
    deployment: Deployment,
    bounds: RolloutBounds,
    new: ReplicaSet | None,
    old: Sequence[ReplicaSet],
    *,
    collisions: int,
    created: str = "",
    rollout_to: str = "",
    now_s: float,
) -> StatusPlan:
    """Returns the current status.

    `new` is the ReplicaSet of the current template, and `old` are the others. If a rollout has just begun, `created`
    names the ReplicaSet that was created for it, or `rollout_to` the existing one to which it leads.
    """
    counts = _replica_counts(deployment, new, old)
    counts["collisionCount"] = collisions or None

    # The steps have upstream's order, because it decides the order of the conditions.
    conditions = _DeploymentConditions(deployment, now_s)
    is_deleted = deployment.metadata.deletionTimestamp is not None
    deadline_s = _progress_deadline_s(deployment)
    if deadline_s is not None and not is_deleted:
        _report_pause(conditions, is_paused=bool(deployment.spec.paused))
        if not deployment.spec.paused:
            _report_start(conditions, created=created, rollout_to=rollout_to)
    _report_availability(conditions, is_available=counts["availableReplicas"] >= bounds.min_available)

    again_s = None
    if not deployment.spec.paused and not is_deleted:
        if deadline_s is None:
            conditions.remove("Progressing")
        else:
            subject = f'ReplicaSet "{new.metadata.name}"' if new else f'Deployment "{deployment.metadata.name}"'
            if not created:
                _report_progress(conditions, deployment, bounds, counts, subject)
            again_s = _check_deadline(conditions, subject, deadline_s, now_s)
        _report_replica_failure(conditions, [new, *old] if new else old)
    return StatusPlan(counts | {"conditions": conditions.documents}, again_s)


def creation_failure_status(deployment: Deployment, message: str, now_s: float) -> dict[str, Any] | None:
    """Returns the status when a ReplicaSet cannot be created; None if the Deployment has no progress deadline."""
    if _progress_deadline_s(deployment) is None:
        return None
    conditions = _DeploymentConditions(deployment, now_s)
    conditions.set("Progressing", "False", "ReplicaSetCreateError", message)
    return {"conditions": conditions.documents}


def is_rollout_complete(bounds: RolloutBounds, status: dict[str, Any]) -> bool:
    """Whether all desired pods are updated and available, and there are no others."""
    return bool(bounds.replicas == status["updatedReplicas"] == status["replicas"] == status["availableReplicas"])


class _DeploymentConditions:
    """The conditions of a Deployment. Unlike those of other kinds, one that is written moves to the end."""

    def __init__(self, deployment: Deployment, now_s: float) -> None:
        self.documents = condition_documents(deployment)
        self._now = rfc3339(now_s)

    def get(self, type_: str) -> Condition:
        """Returns a condition, which is empty if the Deployment lacks it."""
        return next((condition for condition in self.documents if condition["type"] == type_), {})

    def set(self, type_: str, status: str, reason: str, message: str) -> None:
        """Writes a condition if its status or its reason has changed."""
        previous = self.get(type_)
        if previous.get("status") != status or previous.get("reason") != reason:
            self.renew(type_, status, reason, message)

    def renew(self, type_: str, status: str, reason: str, message: str) -> None:
        """Writes a condition with a new lastUpdateTime, from which the progress deadline counts."""
        fields = {"type": type_, "status": status, "reason": reason, "message": message, "lastUpdateTime": self._now}
        condition = set_condition(self.documents, fields, self._now)
        self.remove(type_)
        self.documents.append(condition)

    def remove(self, type_: str) -> None:
        self.documents = [condition for condition in self.documents if condition["type"] != type_]


def _replica_counts(deployment: Deployment, new: ReplicaSet | None, old: Sequence[ReplicaSet]) -> dict[str, Any]:
    replicasets = [*old, new] if new else old
    statuses = [replicaset.status for replicaset in replicasets if replicaset.status]
    available = sum(status.availableReplicas or 0 for status in statuses)
    return {
        "observedGeneration": deployment.metadata.generation or 0,
        "replicas": sum(status.replicas for status in statuses),
        "updatedReplicas": new.status.replicas if new and new.status else 0,
        "readyReplicas": sum(status.readyReplicas or 0 for status in statuses),
        "availableReplicas": available,
        "unavailableReplicas": max(0, sum(map(desired_replicas, replicasets)) - available),
        "terminatingReplicas": _terminating_replicas(statuses),
    }


def _terminating_replicas(statuses: Sequence[ReplicaSetStatus]) -> int | None:
    """Returns the number of terminating pods; None if a ReplicaSet's status does not have it."""
    counts = [status.terminatingReplicas for status in statuses if status.observedGeneration]
    return None if None in counts else sum(count or 0 for count in counts)


def _progress_deadline_s(deployment: Deployment) -> int | None:
    deadline_s = deployment.spec.progressDeadlineSeconds
    return None if deadline_s == _NO_DEADLINE else deadline_s


def _report_pause(conditions: _DeploymentConditions, *, is_paused: bool) -> None:
    reason = conditions.get("Progressing").get("reason")
    if is_paused and reason != DEADLINE_EXCEEDED:
        conditions.set("Progressing", "Unknown", "DeploymentPaused", "Deployment is paused")
    elif reason == "DeploymentPaused":
        conditions.set("Progressing", "Unknown", "DeploymentResumed", "Deployment is resumed")


def _report_start(conditions: _DeploymentConditions, *, created: str, rollout_to: str) -> None:
    """Starts the progress deadline if a rollout begins."""
    progressing = conditions.get("Progressing")
    if created:  # As upstream, the deadline goes on if the previous ReplicaSet has not even got a pod.
        conditions.set("Progressing", "True", "NewReplicaSetCreated", f'Created new replica set "{created}"')
    elif rollout_to and progressing:
        conditions.renew("Progressing", "True", "ReplicaSetUpdated", f'ReplicaSet "{rollout_to}" is progressing.')
    elif rollout_to:
        conditions.set("Progressing", "True", "FoundNewReplicaSet", f'Found new replica set "{rollout_to}"')


def _report_availability(conditions: _DeploymentConditions, *, is_available: bool) -> None:
    if is_available:
        conditions.set("Available", "True", "MinimumReplicasAvailable", "Deployment has minimum availability.")
    else:
        message = "Deployment does not have minimum availability."
        conditions.set("Available", "False", "MinimumReplicasUnavailable", message)


def _report_progress(
    conditions: _DeploymentConditions,
    deployment: Deployment,
    bounds: RolloutBounds,
    counts: dict[str, Any],
    subject: str,
) -> None:
    progressing = conditions.get("Progressing")
    if counts["replicas"] == counts["updatedReplicas"] and progressing.get("reason") == NEW_AVAILABLE:
        return  # A complete rollout stays complete when it is scaled, or loses a pod.
    if is_rollout_complete(bounds, counts):
        conditions.set("Progressing", "True", NEW_AVAILABLE, f"{subject} has successfully progressed.")
    elif not progressing or _has_progressed(deployment.status or DeploymentStatus(), counts):
        conditions.renew("Progressing", "True", "ReplicaSetUpdated", f"{subject} is progressing.")


def _check_deadline(conditions: _DeploymentConditions, subject: str, deadline_s: int, now_s: float) -> float | None:
    """Reports a rollout that has made no progress for too long. Returns the seconds until the next check."""
    progressing = conditions.get("Progressing")
    if progressing.get("reason") in (NEW_AVAILABLE, DEADLINE_EXCEEDED):
        return None
    updated = progressing.get("lastUpdateTime")
    if updated == rfc3339(now_s):  # The deadline has started within this second.
        return float(deadline_s)
    updated_s = timestamp_to_epoch_s(updated) if updated else 0.0
    left_s = updated_s + deadline_s - now_s
    if left_s > 0:
        return left_s + 1  # so that the deadline has surely passed at the next check
    conditions.set("Progressing", "False", DEADLINE_EXCEEDED, f"{subject} has timed out progressing.")
    return None


def _report_replica_failure(conditions: _DeploymentConditions, replicasets: Sequence[ReplicaSet]) -> None:
    """Copies the condition ReplicaFailure from the first ReplicaSet that has it."""
    for replicaset in replicasets:
        for failure in conditions_of(replicaset):
            if failure.type == "ReplicaFailure" and failure.status == "True":
                conditions.set("ReplicaFailure", "True", failure.reason or "", failure.message or "")
                return
    conditions.remove("ReplicaFailure")


def _has_progressed(previous: DeploymentStatus, counts: dict[str, Any]) -> bool:
    previous_old_replicas = (previous.replicas or 0) - (previous.updatedReplicas or 0)
    return bool(
        counts["updatedReplicas"] > (previous.updatedReplicas or 0)
        or counts["replicas"] - counts["updatedReplicas"] < previous_old_replicas
        or counts["readyReplicas"] > (previous.readyReplicas or 0)
        or counts["availableReplicas"] > (previous.availableReplicas or 0)
    )
