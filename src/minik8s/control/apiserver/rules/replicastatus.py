"""Validation of the replica counts in the status of workloads."""

from collections.abc import Callable, Sequence

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import invalid
from minik8s.control.apiserver.bodies.validation_causes import validate_non_negative


def validate_counts(status: Document, counts: Sequence[str]) -> list[Cause]:
    """Returns errors for negative counts."""
    return [cause for name in counts for cause in validate_non_negative(f"status.{name}", status.get(name, 0))]


def validate_collision_count(new: Document, old: Document) -> list[Cause]:
    """Returns an error if collisionCount decreases."""
    count = new.get("status", {}).get("collisionCount")
    old_count = old.get("status", {}).get("collisionCount")
    if old_count is None or (count is not None and count >= old_count):
        return []
    return [invalid("status.collisionCount", count or 0, "cannot be decremented")]


def replica_status_validator(
    *, counts: Sequence[str], within: Sequence[str], ready: str = "readyReplicas"
) -> Callable[[Document, Document], list[Cause]]:
    """Returns the status validation for a kind with replicas.

    The `counts` must not be negative. Those in `within` must not exceed `replicas`, and availableReplicas must not
    exceed the count of ready replicas, whose field name is `ready`.
    """

    def validate(new: Document, old: Document) -> list[Cause]:
        status = new.get("status", {})
        causes = validate_counts(status, counts)
        replicas = status.get("replicas", 0)
        for name in within:
            if (count := status.get(name, 0)) > replicas:
                causes.append(invalid(f"status.{name}", count, "cannot be greater than status.replicas"))
        available = status.get("availableReplicas", 0)
        if available > status.get("readyReplicas", 0):
            causes.append(invalid("status.availableReplicas", available, f"cannot be greater than {ready}"))
        return causes + validate_collision_count(new, old)

    return validate
