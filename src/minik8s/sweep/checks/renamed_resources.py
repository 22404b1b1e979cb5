"""Judges a resource in another namespace or with a long name, whose objects have no usual names. Pure."""

from collections import Counter
from collections.abc import Sequence

from minik8s.sweep.checks.harm_classification import passes_on_refusal
from minik8s.sweep.observation.comparable_objects import Document, ObjectId
from minik8s.sweep.observation.difference_kinds import DifferenceKind
from minik8s.sweep.observation.differences import Difference
from minik8s.sweep.observation.end_state_problems import stuck_deletion
from minik8s.sweep.specs.field_values import MARK
from minik8s.sweep.undisturbed_runs import UndisturbedRuns


def namespace_deletion_blockers(documents: Sequence[Document], undisturbed: UndisturbedRuns) -> list[Difference]:
    """Return what keeps the second namespace from being deleted."""
    own = [each for each in documents if MARK in (each["metadata"].get("namespace"), each["metadata"]["name"])]
    held = [document for document in own if document["metadata"].get("finalizers")]
    return [stuck_deletion(document, 0, undisturbed.names) for document in held or own]


def long_name_verdict(errors: Sequence[str], reports: Sequence[Difference]) -> list[Difference]:
    """Return the verdict on missing objects, given the API server's refusals and the reports in the resource.

    A program may refuse a name in its own words. To pass on the API server's error, or to try again, is no refusal.
    """
    own = [each for each in reports if not passes_on_refusal(each.actual)]
    if errors and not (own and len(errors) == 1):
        return [Difference(DifferenceKind.INVALID, actual=errors[-1], error=errors[-1])]
    return (own or [*reports])[:1]


def kinds_with_too_few_objects(expected: Sequence[Document], actual: Sequence[Document]) -> list[Difference]:
    """Return the kinds of which there are too few objects, owners first."""
    wanted, seen = (Counter(each["kind"] for each in documents) for documents in (expected, actual))
    return [
        Difference(DifferenceKind.MISSING, 0, ObjectId((kind, "", "")), expected=str(count), actual=str(seen[kind]))
        for kind, count in wanted.items()
        if seen[kind] < count and kind != "ReplicaSet"  # Their number depends on the timing.
    ]
