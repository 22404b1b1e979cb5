"""Event in events.k8s.io/v1: same as the Event in the core group, with other field names.

Defines its validation and table columns.
"""

from minik8s.api import events_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import invalid, required
from minik8s.control.apiserver.bodies.validation_causes import validate_immutable
from minik8s.control.apiserver.resource import Resource, VersionConversion
from minik8s.control.apiserver.resources.event import EVENTS, INVOLVED, validate_event

# Field → field in the core group.
_TO_CORE_NAMES = {
    "deprecatedCount": "count",
    "deprecatedFirstTimestamp": "firstTimestamp",
    "deprecatedLastTimestamp": "lastTimestamp",
    "deprecatedSource": "source",
    "note": "message",
    "regarding": "involvedObject",
    "reportingController": "reportingComponent",
}
_CORE_DEFAULTS = {"reportingComponent": "", "reportingInstance": ""}  # fields that core Events always have
# Validation sees the core version, so these are its field names.
_DEPRECATED_FIELDS = ("firstTimestamp", "lastTimestamp", "count", "source")
_IMMUTABLE_FIELDS = (
    "involvedObject",
    "reason",
    "message",
    "source",
    "firstTimestamp",
    "lastTimestamp",
    "count",
    "type",
    "eventTime",
    "action",
    "related",
    "reportingComponent",
    "reportingInstance",
)
_REPORTED_PATHS = {"reportingComponent": "reportingController"}
# Selectable field → selectable field in the core group.
_SELECTABLE = {
    **{f"regarding.{name}": f"involvedObject.{name}" for name in INVOLVED},
    "reportingController": "reportingComponent",
    "reason": "reason",
    "type": "type",
}
_FROM_CORE_NAMES = {core: name for name, core in _TO_CORE_NAMES.items()}


def from_core(event: Document) -> Document:
    """Converts a core Event to events.k8s.io/v1, without empty reporter fields."""
    converted = {_FROM_CORE_NAMES.get(name, name): value for name, value in event.items()}
    for name in ("reportingController", "reportingInstance"):
        if converted.get(name) == "":
            del converted[name]
    return {"eventTime": None} | converted


def to_core(event: Document) -> Document:
    """Converts an events.k8s.io/v1 Event to the core version."""
    return _CORE_DEFAULTS | {
        _TO_CORE_NAMES.get(name, name): value for name, value in event.items() if value is not None
    }


def _validate(event: Document) -> list[Cause]:
    return validate_event(event, reporter="reportingController")


def _validate_create(event: Document) -> list[Cause]:
    """Returns errors for deprecated fields in a new event, as upstream."""
    causes = _validate_series(event)
    if not event.get("eventTime"):
        causes.append(required("eventTime"))
    if (event_type := event.get("type", "")) not in ("Normal", "Warning"):
        causes.append(invalid("type", "", f"has invalid value: {event_type}"))
    return causes + [invalid(name, "", "needs to be unset") for name in _DEPRECATED_FIELDS if event.get(name)]


def _validate_update(new: Document, old: Document) -> list[Cause]:
    """Returns errors for changes of immutable fields, and for an invalid new series."""
    causes = _validate_series(new) if new.get("series") != old.get("series") else []
    for name in _IMMUTABLE_FIELDS:
        if new.get(name) or old.get(name):  # An empty value is the same as a missing one.
            causes += validate_immutable(_REPORTED_PATHS.get(name, name), new.get(name), old.get(name))
    return causes


def _validate_series(event: Document) -> list[Cause]:
    series = event.get("series")
    if series is None:
        return []
    causes = []
    if series.get("count", 0) < 2:
        causes.append(invalid("series.count", "", "should be at least 2"))
    if not series.get("lastObservedTime"):
        causes.append(required("series.lastObservedTime"))
    return causes


EVENTS_V1 = Resource(
    events_v1.EVENTS,
    storage_prefix=EVENTS.storage_prefix,
    short_names=EVENTS.short_names,
    columns=EVENTS.columns,
    cells=lambda event, now_s: EVENTS.cells(to_core(event), now_s),
    validate=_validate,
    validate_create=_validate_create,
    validate_update=_validate_update,
    fields=lambda event: EVENTS.fields(to_core(event)),
    field_names=EVENTS.field_names,
    selectable=_SELECTABLE,
    conversion=VersionConversion(EVENTS, from_core, to_core),
)
