# Written by scripts/gen-stubs. Do not edit.
import builtins
from datetime import datetime
from typing import Any, TypeAlias
from lightkube.models import Model
import lightkube.models.core_v1 as core_v1
import lightkube.models.meta_v1 as meta_v1
class Event(Model, kw_only=True):
    eventTime: meta_v1.MicroTime
    action: str | None = None
    apiVersion: str | None = None
    deprecatedCount: int | None = None
    deprecatedFirstTimestamp: meta_v1.Time | None = None
    deprecatedLastTimestamp: meta_v1.Time | None = None
    deprecatedSource: core_v1.EventSource | None = None
    kind: str | None = None
    metadata: meta_v1.NamespacedMeta
    note: str | None = None
    reason: str | None = None
    regarding: core_v1.ObjectReference | None = None
    related: core_v1.ObjectReference | None = None
    reportingController: str | None = None
    reportingInstance: str | None = None
    series: EventSeries | None = None
    type: str | None = None
class EventList(Model, kw_only=True):
    items: list[Event]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class EventSeries(Model, kw_only=True):
    count: int
    lastObservedTime: meta_v1.MicroTime
