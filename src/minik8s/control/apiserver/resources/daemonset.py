"""DaemonSet: runs one pod on every matching node. Defines its defaults, validation and table columns."""

from typing import Any

from minik8s.api import apps_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.selectors import format_labels
from minik8s.api.validation_causes import invalid, not_supported, required
from minik8s.control.apiserver.bodies.validation_causes import validate_non_negative
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.rules.int_or_percent import is_zero, validate_int_or_percent
from minik8s.control.apiserver.rules.labelselector import validate_label_selector
from minik8s.control.apiserver.rules.podtemplate import (
    default_template,
    validate_restart_policy_always,
    validate_selector_matches,
    validate_selector_unchanged,
    validate_template,
)
from minik8s.control.apiserver.rules.podwarnings import make_template_warnings_hook
from minik8s.control.apiserver.rules.replicastatus import validate_collision_count, validate_counts
from minik8s.control.apiserver.table_columns import AGE, NAME, SELECTOR, Column, template_columns

_REQUIRED_COUNTS = ("currentNumberScheduled", "numberMisscheduled", "desiredNumberScheduled", "numberReady")
_TEMPLATE_GENERATION = "deprecated.daemonset.template.generation"
_STATUS_COUNTS = (
    *_REQUIRED_COUNTS,
    "observedGeneration",
    "updatedNumberScheduled",
    "numberAvailable",
    "numberUnavailable",
    "collisionCount",
)


def _set_defaults(daemonset: Document) -> None:
    spec = daemonset.setdefault("spec", {})
    default_template(spec)
    strategy = spec.setdefault("updateStrategy", {})
    strategy["type"] = strategy.get("type") or "RollingUpdate"
    if strategy["type"] == "RollingUpdate":
        strategy.setdefault("rollingUpdate", {}).setdefault("maxUnavailable", 1)
    if "rollingUpdate" in strategy:  # For any strategy type, as upstream: both fields have defaults.
        strategy["rollingUpdate"].setdefault("maxUnavailable", 0)
        strategy["rollingUpdate"].setdefault("maxSurge", 0)
    spec.setdefault("revisionHistoryLimit", 10)
    _set_template_generation(daemonset, _template_generation(daemonset))


def _prepare_for_create(daemonset: Document) -> None:
    _set_template_generation(daemonset, max(_template_generation(daemonset), 1))


def _prepare_for_update(new: Document, old: Document) -> None:
    generation = _template_generation(old)
    if new["spec"]["template"] != old.get("spec", {}).get("template"):
        generation += 1
    _set_template_generation(new, generation)


def _template_generation(daemonset: Document) -> int:
    """Returns the template generation of a DaemonSet, or 0 if its annotation is missing or not a number."""
    text = daemonset["metadata"].get("annotations", {}).get(_TEMPLATE_GENERATION, "")
    return int(text) if text.isdecimal() else 0


def _set_template_generation(daemonset: Document, generation: int) -> None:
    # As upstream, the former field templateGeneration is an annotation that clients cannot set.
    daemonset["metadata"].setdefault("annotations", {})[_TEMPLATE_GENERATION] = str(generation)


def _validate(daemonset: Document) -> list[Cause]:
    spec = daemonset["spec"]
    selector = spec.get("selector")
    template = spec["template"]
    causes = [] if selector is None else validate_label_selector(selector, "spec.selector")
    if not causes:
        causes += validate_selector_matches(template, selector, "spec.template")
    if selector is not None and not selector.get("matchLabels") and not selector.get("matchExpressions"):
        causes.append(invalid("spec.selector", selector, "empty selector is invalid for daemonset"))
    causes += validate_template(template, "spec.template")
    causes += validate_restart_policy_always(template["spec"], "spec.template.spec", owner="DaemonSet")
    causes += validate_non_negative("spec.minReadySeconds", spec.get("minReadySeconds", 0))
    causes += _validate_strategy(spec["updateStrategy"], "spec.updateStrategy")
    return causes + validate_non_negative("spec.revisionHistoryLimit", spec["revisionHistoryLimit"])


def _validate_strategy(strategy: Document, path: str) -> list[Cause]:
    if strategy["type"] == "OnDelete":
        return []
    if strategy["type"] != "RollingUpdate":
        return [not_supported(path, strategy, ("RollingUpdate", "OnDelete"))]
    return _validate_rolling_update(strategy["rollingUpdate"], f"{path}.rollingUpdate")


def _validate_rolling_update(rolling_update: Document, path: str) -> list[Cause]:
    unavailable = rolling_update["maxUnavailable"]
    surge = rolling_update["maxSurge"]
    causes = validate_int_or_percent(unavailable, f"{path}.maxUnavailable", limit=100)
    causes += validate_int_or_percent(surge, f"{path}.maxSurge", limit=100)
    if is_zero(unavailable) and is_zero(surge):
        causes.append(required(f"{path}.maxUnavailable", "cannot be 0 when maxSurge is 0"))
    elif not is_zero(unavailable) and not is_zero(surge):
        causes.append(invalid(f"{path}.maxSurge", surge, "may not be set when maxUnavailable is non-zero"))
    return causes


def _validate_status(new: Document, old: Document) -> list[Cause]:
    return validate_counts(new.get("status", {}), _STATUS_COUNTS) + validate_collision_count(new, old)


def _table_cells(daemonset: Document, now_s: float) -> list[Any]:
    spec = daemonset.get("spec", {})
    status = daemonset.get("status", {})
    template = spec.get("template", {})
    return [
        status.get("desiredNumberScheduled", 0),
        status.get("currentNumberScheduled", 0),
        status.get("numberReady", 0),
        status.get("updatedNumberScheduled", 0),
        status.get("numberAvailable", 0),
        format_labels(template.get("spec", {}).get("nodeSelector", {})),
    ]


DAEMONSETS = Resource(
    apps_v1.DAEMONSETS,
    short_names=("ds",),
    categories=("all",),
    subresources=("status",),
    columns=(
        NAME,
        Column("Desired", "integer", description="How many nodes should run the pod."),
        Column("Current", "integer", description="How many do."),
        Column("Ready", "integer", description="On how many of them it is ready."),
        Column("Up-to-date", "integer", description="Pods of the newest template."),
        Column("Available", "integer", description="Pods ready for long enough."),
        Column("Node Selector", description="Which nodes qualify."),
        AGE,
        *template_columns("spec", "template"),
        SELECTOR,
    ),
    cells=_table_cells,
    default=_set_defaults,
    first_status=dict.fromkeys(_REQUIRED_COUNTS, 0),
    on_create=_prepare_for_create,
    on_update=_prepare_for_update,
    validate=_validate,
    validate_update=validate_selector_unchanged,
    warn=make_template_warnings_hook("spec", "template"),
    validate_status=_validate_status,
    field_annotations=frozenset({_TEMPLATE_GENERATION}),
    validates_only_spec=True,
)
