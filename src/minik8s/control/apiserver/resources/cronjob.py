"""CronJob: creates Jobs on a schedule. Defines its defaults, validation and table columns."""

import re
from typing import Any

from msgspec.structs import replace

from minik8s.api import batch_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.cron_schedule import parse_schedule, parse_time_zone
from minik8s.api.syntax.duration import format_time_since
from minik8s.api.validation_causes import invalid, required
from minik8s.control.apiserver.bodies.validation_causes import validate_non_negative, validate_one_of
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.rules.jobspec import forbid_job_template_selector, validate_job_spec
from minik8s.control.apiserver.rules.podtemplate import default_template
from minik8s.control.apiserver.rules.podwarnings import make_template_warnings_hook
from minik8s.control.apiserver.rules.status import accept_any_status
from minik8s.control.apiserver.table_columns import AGE, NAME, NONE, SELECTOR, Column, template_columns

_NAME_CHARS_MAX = 52  # The names of its Jobs have 11 more characters.
_POLICIES = ("Allow", "Forbid", "Replace")
_ZONE_PART = re.compile(r"(?!-)[A-Za-z.\-_0-9+]{1,14}", re.ASCII)  # "America" or "New_York" in America/New_York


def _set_defaults(cronjob: Document) -> None:
    spec = cronjob.setdefault("spec", {})
    spec["concurrencyPolicy"] = spec.get("concurrencyPolicy") or "Allow"
    spec.setdefault("suspend", False)
    spec.setdefault("successfulJobsHistoryLimit", 3)
    spec.setdefault("failedJobsHistoryLimit", 1)
    template = spec.setdefault("jobTemplate", {})
    template.setdefault("metadata", {})
    default_template(template.setdefault("spec", {}))


def _validate(cronjob: Document) -> list[Cause]:
    spec = cronjob["spec"]
    causes = _validate_schedule(spec.get("schedule", ""), "spec.schedule")
    causes += validate_non_negative("spec.startingDeadlineSeconds", spec.get("startingDeadlineSeconds", 0))
    if "timeZone" in spec:
        causes += _validate_time_zone(spec["timeZone"], "spec.timeZone")
    causes += validate_one_of("spec.concurrencyPolicy", spec["concurrencyPolicy"], _POLICIES)
    template = spec["jobTemplate"]["spec"]
    causes += validate_job_spec(template, "spec.jobTemplate.spec")
    causes += forbid_job_template_selector(template, "spec.jobTemplate.spec")
    for name in ("successfulJobsHistoryLimit", "failedJobsHistoryLimit"):
        causes += validate_non_negative(f"spec.{name}", spec[name])
    return causes


def _validate_create(cronjob: Document) -> list[Cause]:
    name = cronjob["metadata"].get("name", "")
    if len(name) <= _NAME_CHARS_MAX:
        return []
    return [invalid("metadata.name", name, f"must be no more than {_NAME_CHARS_MAX} characters")]


def _validate_time_zone(zone: str, path: str) -> list[Cause]:
    if not zone:
        return [invalid(path, "", "timeZone must be nil or non-empty string")]
    if any(not _ZONE_PART.fullmatch(part) or part in (".", "..") for part in zone.split("/")):
        return [invalid(path, zone, f"unknown time zone {zone}")]
    if zone.lower() == "local":
        why = "timeZone must be an explicit time zone as defined in https://www.iana.org/time-zones"
        return [invalid(path, zone, why)]
    try:
        parse_time_zone(zone)
    except ValueError as error:
        return [invalid(path, zone, str(error))]
    return []


def _validate_schedule(schedule: str, path: str) -> list[Cause]:
    if not schedule:
        return [required(path)]
    if "TZ" in schedule:
        return [invalid(path, schedule, "cannot use TZ or CRON_TZ in schedule, use timeZone field instead")]
    try:
        parse_schedule(schedule)
    except ValueError as error:
        return [invalid(path, schedule, str(error))]
    return []


def _table_cells(cronjob: Document, now_s: float) -> list[Any]:
    spec = cronjob.get("spec", {})
    status = cronjob.get("status", {})
    last = status.get("lastScheduleTime")
    return [
        spec.get("schedule", ""),
        spec.get("timeZone", NONE),
        "True" if spec.get("suspend") else "False",
        len(status.get("active", ())),
        format_time_since(last, now_s) if last else NONE,
    ]


CRONJOBS = Resource(
    batch_v1.CRONJOBS,
    short_names=("cj",),
    categories=("all",),
    subresources=("status",),
    columns=(
        NAME,
        Column("Schedule", description="When Jobs are made, as cron says it."),
        Column("Timezone", description="Where the schedule is read."),
        Column("Suspend", "boolean", description="Whether it makes no Jobs for now."),
        Column("Active", "integer", description="Jobs that are running."),
        Column("Last Schedule", description="When the last Job was made."),
        AGE,
        *template_columns("spec", "jobTemplate", "spec", "template"),
        replace(SELECTOR, cell=lambda cronjob, now_s: NONE),  # As upstream: the selectors of Jobs are generated later.
    ),
    cells=_table_cells,
    default=_set_defaults,
    validate=_validate,
    validate_create=_validate_create,
    warn=make_template_warnings_hook("spec", "jobTemplate", "spec", "template"),
    validate_status=accept_any_status,
)
