"""Tells harm from what follows from a disturbance itself, and from what a program refuses on purpose. Pure."""

import re
from collections.abc import Iterable, Iterator, Sequence

from minik8s.harness.failure_words import mentions_refusal
from minik8s.sweep.observation.comparable_objects import Document, ObjectId, object_id
from minik8s.sweep.observation.difference_kinds import DifferenceKind
from minik8s.sweep.observation.differences import Difference, is_harmful, is_health_field
from minik8s.sweep.observation.outcomes import StateAfterStep
from minik8s.sweep.observation.workloads import POD_OWNERS
from minik8s.sweep.undisturbed_runs import UndisturbedRuns

_STATE_FIELDS = ("phase", "state", "status", "reason", "message")
_HASHED_NAME = re.compile(r"(.+)-[bcdfghjklmnpqrstvwxz2456789]{6,10}")
"""As Kubernetes encodes the hash of a template."""
_ROUTINE = "the object has been modified"
_INVALID_OBJECT = re.compile(r'" is invalid: |Unprocessable')


def affects_existence_or_health(difference: Difference) -> bool:
    """Whether a difference is about which objects exist and whether they work, and not about their contents."""
    return (
        difference.kind != DifferenceKind.CHANGED
        or difference.path == "metadata.deletionTimestamp"
        or is_health_field(difference)
    )


def changes_overall_health(difference: Difference) -> bool:
    """Whether a status has lost its usual state or count. What it says about single pods or failures does not count."""
    is_detail = re.search(r"(?<!onditions)\[|\*|[fF]ail", difference.path)
    return is_health_field(difference) and is_harmful(difference) and bool(difference.expected) and not is_detail


def is_made_by_builtin_controller(kind: str, undisturbed: UndisturbedRuns) -> bool:
    """Whether built-in controllers create the objects of a kind.

    Their names depend on the history of their owner, whose status tells whether they work.
    """
    return kind in ("Pod", "ReplicaSet") and all(each.kind != kind for each in undisturbed.created_objects)


def is_derived_object(document: Document) -> bool:
    """Whether a built-in controller has created an object from the template of its owner."""
    return any(each["kind"] in POD_OWNERS for each in document["metadata"].get("ownerReferences", ()))


def is_derived_object_id(one: ObjectId, undisturbed: UndisturbedRuns) -> bool:
    """Whether a built-in controller creates an object. Programs may create further pods themselves."""
    usual = undisturbed.usual_objects.get(one)
    is_workloads_pod = one.kind == "Pod" and usual is not None and is_derived_object(usual)
    return is_workloads_pod or is_made_by_builtin_controller(one.kind, undisturbed)


def without_rehashed_objects(differences: Sequence[Difference]) -> list[Difference]:
    """Leave out each missing object whose place another one has taken, with another hash in its name.

    Controllers choose a new hash if an earlier object still has the name.
    """
    extra = {each.object: each for each in differences if (each.kind, each.actual) == (DifferenceKind.EXTRA, "1")}
    paired: list[Difference] = []
    for each in (each for each in differences if each.kind == DifferenceKind.MISSING):
        name = _HASHED_NAME.fullmatch(each.object.name)
        if name and (other := extra.pop(ObjectId((each.object.kind, each.object[1], f"{name[1]}-*")), None)):
            paired += [each, other]
    return [each for each in differences if each not in paired]


def is_unnoticed_deletion(difference: Difference, undisturbed: UndisturbedRuns) -> bool:
    """Whether an object is missing whose deletion the programs cannot notice. `external_changes` judges that cause."""
    return difference.kind == DifferenceKind.MISSING and not undisturbed.is_watched(difference.object.kind)


def new_failure_status_or_warning(
    end: StateAfterStep, undisturbed: UndisturbedRuns, events: Sequence[Document]
) -> list[Difference]:
    """Return a remark if a resource has a failure in its status, or a warning, that it does not have otherwise."""
    kinds = {each["kind"] for each in undisturbed.primary_objects}
    usual = {
        text for each in undisturbed.usual_objects.values() if each["kind"] in kinds for text in status_failures(each)
    }
    events = [each for each in events if all(each.get("reason") not in run.warning_reasons for run in undisturbed.runs)]
    for resource in (each for each in end.documents if each["kind"] in kinds):
        for text in (*status_failures(resource), *_warning_events(resource, events)):
            if text not in usual:
                return [
                    Difference(DifferenceKind.REPORTED, end.phase, object_id(resource, undisturbed.names), actual=text)
                ]
    return []


def passes_on_refusal(report: str) -> bool:
    """Whether a report repeats the API server's response to an invalid object."""
    return _INVALID_OBJECT.search(report) is not None


def status_failures(resource: Document) -> Iterator[str]:
    """Yield the conditions and fields of a status that report a failure."""
    status = resource["status"] if isinstance(resource.get("status"), dict) else {}
    conditions = status["conditions"] if isinstance(status.get("conditions"), list) else []
    for each in (each for each in conditions if isinstance(each, dict)):
        name, why = str(each.get("type")), f"{each.get('reason', '')} {each.get('message', '')}".strip()
        is_true = each.get("status") == "True"
        if is_true if mentions_refusal(name) else not is_true and mentions_refusal(why):
            yield f"{name}={each.get('status')} {why}".strip()
    for name, value in status.items():
        text = value if name in _STATE_FIELDS else name
        if value and isinstance(value, str) and mentions_refusal(text):
            yield f"{name}: {value}"


def _warning_events(resource: Document, events: Iterable[Document]) -> Iterator[str]:
    for each in events:
        is_about = each.get("involvedObject", {}).get("uid") == resource["metadata"].get("uid")
        if is_about and each.get("type") == "Warning" and _ROUTINE not in each.get("message", ""):
            yield f"{each.get('reason', '')} {each.get('message', '')}".strip()
