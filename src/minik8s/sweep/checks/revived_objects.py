"""Finds the objects that prolong a deletion in the foreground. It only reads the run."""

from collections import Counter
from collections.abc import Iterator

from minik8s.sweep.checks.observed_run import ObservedRun
from minik8s.sweep.observation.comparable_objects import Document
from minik8s.sweep.observation.difference_kinds import DifferenceKind
from minik8s.sweep.observation.differences import Difference
from minik8s.sweep.setup.scenario import has_created_object

_CREATIONS_MAX = 2
"""A program whose cache is late may create an object again before it sees that the owner is being deleted."""


def revived_objects(run: ObservedRun, phase: int) -> Iterator[Difference]:
    """Yield the objects that come back. The deletion only ends if the garbage collector happens to be faster."""
    creations = Counter(
        (request.resource, request.namespace, request.name)
        for request in run.requests
        if has_created_object(request) and request.at > run.outcome.disturbed_at
    )
    for target, document in run.undisturbed.created_objects.items():
        count = creations[run.undisturbed.resource_of(target.kind), target[1], target.name]
        if blocks_owner_deletion(document) and count > _CREATIONS_MAX:
            yield Difference(DifferenceKind.REVIVED, phase, target)


def blocks_owner_deletion(document: Document) -> bool:
    """Whether an owner that is deleted in the foreground waits for an object."""
    return any(owner.get("blockOwnerDeletion") for owner in document["metadata"].get("ownerReferences", ()))
