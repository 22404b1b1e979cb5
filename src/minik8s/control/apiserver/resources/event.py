"""Event: a report about an object, such as a failed start. Repetitions are counted.

Defines its defaults, validation and table columns.
"""

from typing import Any

from msgspec.structs import replace

from minik8s.api import core_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.duration import format_time_since
from minik8s.api.syntax.names import label_key_errors
from minik8s.api.validation_causes import invalid, required
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.table_columns import NAME, Column

_COLUMNS = (
    Column("Last Seen", description="When it was seen last."),
    Column("Type", description="Normal or Warning."),
    Column("Reason", description="A short word for why."),
    Column("Object", description="What the event is about."),
    Column("Subobject", priority=1, description="Which part of the object, a container say."),
    Column("Source", priority=1, description="The component that reports it."),
    Column("Message", description="What happened, for people."),
    Column("First Seen", priority=1, description="When it was seen first."),
    Column("Count", priority=1, description="How often it was seen."),
    replace(NAME, priority=1),
)
INVOLVED = ("kind", "namespace", "name", "uid", "apiVersion", "resourceVersion", "fieldPath")
_WORD_BYTES_MAX = 128
_MESSAGE_BYTES_MAX = 1024


def _set_defaults(event: Document) -> None:
    event.setdefault("involvedObject", {})
    event.setdefault("source", {})
    event.setdefault("reportingComponent", "")
    event.setdefault("reportingInstance", "")


def _validate(event: Document) -> list[Cause]:
    return validate_event(event, reporter="reportingComponent")


def validate_event(event: Document, *, reporter: str) -> list[Cause]:
    """Returns errors for both versions of events. `reporter` is the name of the reporting component's field."""
    causes = _validate_namespace(event)
    if not _is_from_newer_api(event):
        return causes

    component = event.get("reportingComponent", "")
    if not component:
        causes.append(required(reporter))
    causes += errors_to_invalid_causes(reporter, component, label_key_errors(component))
    for name in ("reportingInstance", "action", "reason"):
        if not event.get(name):
            causes.append(required(name))
        causes += _validate_length(event.get(name, ""), name, _WORD_BYTES_MAX)
    return causes + _validate_length(event.get("message", ""), "message", _MESSAGE_BYTES_MAX)


def _is_from_newer_api(event: Document) -> bool:
    """Whether an event follows the stricter rules of events.k8s.io, whose clients alone set eventTime."""
    return bool(event.get("eventTime"))


def _validate_namespace(event: Document) -> list[Cause]:
    """Returns an error if an event is in a namespace that does not fit the object that it is about."""
    namespace = event["metadata"].get("namespace", "")
    object_namespace = event["involvedObject"].get("namespace", "")
    if object_namespace:
        fits = _is_from_newer_api(event) or namespace == object_namespace
    elif _is_from_newer_api(event):  # The object is cluster-scoped.
        fits = namespace in ("default", "kube-system")
    else:
        fits = namespace in ("", "default")
    if fits:
        return []
    return [invalid("involvedObject.namespace", object_namespace, "does not match event.namespace")]


def _validate_length(text: str, path: str, size_bytes_max: int) -> list[Cause]:
    if len(text.encode()) <= size_bytes_max:
        return []
    return [invalid(path, "", f"can have at most {size_bytes_max} characters")]


def _table_cells(event: Document, now_s: float) -> list[Any]:
    first_seen = format_time_since(event.get("firstTimestamp") or event.get("eventTime"), now_s)
    last_seen = format_time_since(event["lastTimestamp"], now_s) if event.get("lastTimestamp") else first_seen
    count = event.get("count") or 1
    if series := event.get("series"):
        last_seen = format_time_since(series.get("lastObservedTime"), now_s)
        count = series.get("count", 0)
    involved = event.get("involvedObject", {})
    source = event.get("source", {})
    kind = involved.get("kind", "").lower()
    target = f"{kind}/{involved['name']}" if involved.get("name") else kind
    reporter = (
        source.get("component") or event.get("reportingComponent", ""),
        source.get("host") or event.get("reportingInstance", ""),
    )
    return [
        last_seen,
        event.get("type", ""),
        event.get("reason", ""),
        target,
        involved.get("fieldPath", ""),
        ", ".join(filter(None, reporter)),
        event.get("message", "").strip(),
        first_seen,
        count,
    ]


def _selectable_fields(event: Document) -> dict[str, str]:
    involved = event.get("involvedObject", {})
    component = event.get("reportingComponent", "")
    return {f"involvedObject.{name}": involved.get(name, "") for name in INVOLVED} | {
        "reason": event.get("reason", ""),
        "reportingComponent": component,
        "source": event.get("source", {}).get("component") or component,
        "type": event.get("type", ""),
    }


EVENTS = Resource(
    core_v1.EVENTS,
    short_names=("ev",),
    columns=_COLUMNS,
    cells=_table_cells,
    default=_set_defaults,
    validate=_validate,
    fields=_selectable_fields,
    has_generation=False,
    allows_create_on_update=True,
    has_propagation_policies=False,
)
