"""Judges an object that somebody else has deleted or edited, and that the programs do not repair at once. Pure.

Many programs leave some objects alone on purpose. So this is only a remark, unless the next reconciliation repairs it.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from minik8s.sweep.observation.comparable_objects import Document, ObjectId
from minik8s.sweep.observation.difference_kinds import DifferenceKind
from minik8s.sweep.observation.differences import Difference, is_harmful
from minik8s.sweep.observation.end_state_problems import custom_resources, status_text
from minik8s.sweep.specs.schema_changes import Path
from minik8s.sweep.undisturbed_runs import UndisturbedRuns
from minik8s.why.conditions import overall_readiness


def awaited_repair(target: ObjectId) -> list[Difference]:
    """Return the difference of a damaged object. All others follow from it."""
    return [Difference(DifferenceKind.UNREPAIRED, 0, target)]


def late_repair(target: ObjectId, occasion: str, *, is_repaired: bool, is_managed: bool) -> list[Difference]:
    """Return the verdict after an occasion to reconcile. `is_managed`: the programs look after the object."""
    kind = DifferenceKind.UNREPAIRED if is_repaired and is_managed else DifferenceKind.ABANDONED
    return [Difference(kind, 0, target, actual=f"{'until' if is_repaired else 'even if'} {occasion}")]


def with_missing_parts(found: Sequence[Difference], parts: Sequence[Path]) -> list[Difference]:
    """Name the parts that an object lacks in the verdict on it."""
    names = ", ".join(dict.fromkeys(f"`{path[-1]}`" for path in parts))
    kinds = DifferenceKind.UNREPAIRED, DifferenceKind.ABANDONED
    return [replace(one, actual=f"{one.actual}: it lacks {names}") if one.kind in kinds else one for one in found]


def concealed_eviction(found: Sequence[Difference], documents: Sequence[Document]) -> list[Difference]:
    """Every cluster evicts pods. A program need not replace them, but must not pretend that they run."""
    resources = custom_resources(documents)
    is_abandoned = [difference.kind for difference in found] == [DifferenceKind.ABANDONED]
    if not (is_abandoned and resources and all(overall_readiness(resource).is_ready for resource in resources)):
        return []
    how = f"although the status of its resource stays {status_text(resources[0])}"
    return [replace(found[0], kind=DifferenceKind.UNREPAIRED, actual=how)]


def unnoticed_garbage_collection(differences: Sequence[Difference], undisturbed: UndisturbedRuns) -> list[Difference]:
    """Return remarks if the only harm is that objects of unwatched kinds are missing."""
    harmful = [*filter(is_harmful, differences)]
    how = "after the garbage collector has deleted it, as the program does not watch its kind"
    remarks = _unnoticed_deletions(harmful, undisturbed, how)
    return remarks if len(remarks) == len(harmful) else []


def unnoticed_loss_of_pods(differences: Sequence[Difference], undisturbed: UndisturbedRuns) -> list[Difference]:
    """Return a remark for each missing pod, if the programs watch none."""
    pods = [difference for difference in differences if difference.object.kind == "Pod"]
    return _unnoticed_deletions(pods, undisturbed, "as the program watches no pods")


def is_unnoticed_deletion(difference: Difference, undisturbed: UndisturbedRuns) -> bool:
    """Whether an object is missing whose deletion the programs cannot notice."""
    return difference.kind == DifferenceKind.MISSING and not undisturbed.is_watched(difference.object.kind)


def _unnoticed_deletions(differences: Sequence[Difference], undisturbed: UndisturbedRuns, how: str) -> list[Difference]:
    return [
        Difference(DifferenceKind.ABANDONED, difference.phase, difference.object, actual=how)
        for difference in differences
        if is_unnoticed_deletion(difference, undisturbed)
    ]
