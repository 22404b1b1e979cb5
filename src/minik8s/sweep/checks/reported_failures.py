"""Finds what a resource reports only in this run, by comparison with all its states in the undisturbed runs. Pure.

The wording of a reason or a message does not matter.
"""

from collections.abc import Iterable, Iterator, Sequence

from minik8s.harness.failures import line_pattern
from minik8s.sweep.observation.comparable_objects import Document, object_id
from minik8s.sweep.observation.difference_kinds import DifferenceKind
from minik8s.sweep.observation.differences import Difference
from minik8s.sweep.observation.outcomes import StateAfterStep
from minik8s.sweep.undisturbed_runs import UndisturbedRuns
from minik8s.why.conditions import conditions_of, first_failure_text, phase_of, readiness

_CONFLICT = "the object has been modified"
"""The API server's response to an outdated write, which working programs get now and then."""


def new_failure_status_or_warning(
    end: StateAfterStep, undisturbed: UndisturbedRuns, events: Sequence[Document]
) -> list[Difference]:
    """Return a remark if a resource has a failure in its status, or a warning, that it does not have otherwise."""
    return [*reported_failures(end, undisturbed, events)][:1]


def reported_failures(
    end: StateAfterStep, undisturbed: UndisturbedRuns, events: Sequence[Document]
) -> Iterator[Difference]:
    """Yield a remark for each such condition, field and warning."""
    usual_reasons = {reason for run in undisturbed.runs for reason in run.warning_reasons}
    events = [event for event in events if event.get("reason") not in usual_reasons]
    for resource in end.documents:
        history = undisturbed.status_history.get(resource["kind"])
        if history is None:
            continue
        target = object_id(resource, undisturbed.names)
        alike = (document for document in undisturbed.usual_objects.values() if document["kind"] == target.kind)
        usual = undisturbed.usual_objects.get(target) or next(alike, {})
        for text in (*_new_statements(_status(resource), _status(usual), history), *_warnings(resource, events)):
            yield Difference(DifferenceKind.REPORTED, end.phase, target, actual=text)


def _new_statements(status: Document, usual: Document, history: Sequence[Document]) -> list[str]:
    """A status that has reached its usual state may also describe an option. So less counts in it."""
    reached, phase = _true_conditions(usual), phase_of(status)
    has_new_phase = phase != phase_of(usual) and not readiness({"status": {"phase": phase}}).is_ready
    is_behind = has_new_phase or not reached <= _true_conditions(status)
    is_behind |= usual.get("ready") is True and not status.get("ready")
    texts = []
    for condition in sorted(conditions_of(status), key=lambda condition: condition.get("status") == "True"):
        is_as_usual = _state(condition) in map(_state, conditions_of(usual))
        if first_failure_text({"conditions": [condition]}) or (is_behind and not is_as_usual):
            texts.append(_condition_text(condition))
    for name, value in _text_fields(status):
        is_message = " " in value and (is_behind or not usual.get(name))
        if is_message or (has_new_phase and value == phase):
            texts.append(f"{name}: {value}")
    known = {line_pattern(text) for earlier in (history if texts else ()) for text in _statements(earlier)}
    return [text for text in texts if line_pattern(text) not in known]


def _statements(status: Document) -> list[str]:
    fields = (f"{name}: {value}" for name, value in _text_fields(status))
    return [*map(_condition_text, conditions_of(status)), *fields]


def _status(resource: Document) -> Document:
    return status if isinstance(status := resource.get("status"), dict) else {}


def _text_fields(status: Document) -> list[tuple[str, str]]:
    return [(name, value) for name, value in status.items() if value and isinstance(value, str)]


def _true_conditions(status: Document) -> set[str]:
    return {_state(condition) for condition in conditions_of(status) if condition.get("status") == "True"}


def _state(condition: Document) -> str:
    return f"{condition.get('type')}={condition.get('status')}"


def _condition_text(condition: Document) -> str:
    return f"{_state(condition)} {_explanation(condition)}".strip()


def _explanation(record: Document) -> str:
    return f"{record.get('reason', '')} {record.get('message', '')}".strip()


def _warnings(resource: Document, events: Iterable[Document]) -> Iterator[str]:
    for event in events:
        is_about = event.get("involvedObject", {}).get("uid") == resource["metadata"].get("uid")
        if is_about and event.get("type") == "Warning" and _CONFLICT not in event.get("message", ""):
            yield _explanation(event)
