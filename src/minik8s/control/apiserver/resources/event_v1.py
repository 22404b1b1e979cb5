"""Event in events.k8s.io/v1: same as the Event in the core group, with other field names.

Defines its validation and table columns.
"""

from minik8s.api import events_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.control.apiserver.bodies.validation_causes import invalid, required, validate_immutable
from minik8s.control.apiserver.resource import Resource, VersionConversion
from minik8s.control.apiserver.resources.event import EVENTS, INVOLVED, validate_event

# Field → field in the core group.
_NAMES = {
    "deprecatedCount": "count",
    "deprecatedFirstTimestamp": "firstTimestamp",
    "deprecatedLastTimestamp": "lastTimestamp",
    "deprecatedSource": "source",
    "note": "message",
    "regarding": "involvedObject",
    "reportingController": "reportingComponent",
}
_UNSAID = {"reportingComponent": "", "reportingInstance": ""}  # fields that core Events always have
_OLD = ("firstTimestamp", "lastTimestamp", "count", "source")
_FIXED = (
    "involvedObject",
    "reason",
    "message",
    *("source", "firstTimestamp", "lastTimestamp", "count"),
    *("type", "eventTime", "action", "related", "reportingComponent", "reportingInstance"),
)
_PATHS = {"reportingComponent": "reportingController"}
# Selectable field → selectable field in the core group.
_SELECTABLE = {
    **{f"regarding.{name}": f"involvedObject.{name}" for name in INVOLVED},
    "reportingController": "reportingComponent",
    "reason": "reason",
    "type": "type",
}
_CORE_NAMES = {core: name for name, core in _NAMES.items()}


def from_core(event: Document) -> Document:
    """Converts a core Event to events.k8s.io/v1, without empty reporter fields."""
    shown = {_CORE_NAMES.get(name, name): value for name, value in event.items()}
    for name in _UNSAID:
        if shown.get(_CORE_NAMES.get(name, name)) == "":
            del shown[_CORE_NAMES.get(name, name)]
    return {"eventTime": None} | shown


def to_core(event: Document) -> Document:
    """Converts an events.k8s.io/v1 Event to the core version."""
    return _UNSAID | {_NAMES.get(name, name): value for name, value in event.items() if value is not None}


def _validate(event: Document) -> list[Cause]:
    return validate_event(event, reporter="reportingController")


def _validate_create(event: Document) -> list[Cause]:
    """Returns errors for deprecated fields in a new event, as upstream."""
    causes = _validate_series(event)
    if not event.get("eventTime"):
        causes.append(required("eventTime"))
    if (kind := event.get("type", "")) not in ("Normal", "Warning"):
        causes.append(invalid("type", "", f"has invalid value: {kind}"))
    return causes + [invalid(name, "", "needs to be unset") for name in _OLD if event.get(name)]


def _validate_update(new: Document, old: Document) -> list[Cause]:
    """Returns errors for changes of immutable fields, and for an invalid new series."""
    causes = _validate_series(new) if new.get("series") != old.get("series") else []
    return causes + [
        cause
        for name in _FIXED
        if (new.get(name) or None) != (old.get(name) or None)
        for cause in validate_immutable(_PATHS.get(name, name), new.get(name), old.get(name))
    ]


def _validate_series(event: Document) -> list[Cause]:
    series = event.get("series")
    if series is None:
        return []
    causes = [] if series.get("count", 0) >= 2 else [invalid("series.count", "", "should be at least 2")]
    return causes if series.get("lastObservedTime") else [*causes, required("series.lastObservedTime")]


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
