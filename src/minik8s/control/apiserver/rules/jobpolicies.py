"""Validation of a Job's podFailurePolicy and successPolicy."""

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import label_key_errors
from minik8s.control.apiserver.bodies.validation_causes import (
    duplicate,
    errors_to_invalid_causes,
    inconsistent_field,
    invalid,
    required,
    too_long,
    too_many,
    validate_non_negative,
    validate_one_of,
)
from minik8s.control.apiserver.rules.conditions import STATUSES
from minik8s.control.apiserver.rules.jobindexes import count_indexes

_ACTIONS = ("Count", "FailIndex", "FailJob", "Ignore")
_OPERATORS = ("In", "NotIn")
_RULES_MAX = _PATTERNS_MAX = 20
_VALUES_MAX = 255
_INDEXES_BYTES_MAX = 64 * 1024


def validate_failure_policy(spec: Document, path: str) -> list[Cause]:
    """Returns errors for the podFailurePolicy of a Job."""
    rules = spec["podFailurePolicy"].get("rules", [])
    causes = [too_many(f"{path}.rules", len(rules), _RULES_MAX)] if len(rules) > _RULES_MAX else []
    pod = spec.get("template", {}).get("spec", {})
    containers = {each.get("name") for part in ("containers", "initContainers") for each in pod.get(part, ())}
    for index, rule in enumerate(rules):
        causes += _validate_failure_rule(rule, f"{path}.rules[{index}]", spec, containers)
    return causes


def _validate_failure_rule(rule: Document, path: str, spec: Document, containers: set[str]) -> list[Cause]:
    action, codes, patterns = rule.get("action", ""), rule.get("onExitCodes"), rule.get("onPodConditions", [])
    causes = _validate_required_enum(action, f"{path}.action", _ACTIONS)
    if action == "FailIndex" and "backoffLimitPerIndex" not in spec:
        causes.append(invalid(f"{path}.action", action, "requires the backoffLimitPerIndex to be set"))
    if codes is not None:
        causes += _validate_exit_codes(codes, f"{path}.onExitCodes", containers)
    if len(patterns) > _PATTERNS_MAX:
        causes.append(too_many(f"{path}.onPodConditions", len(patterns), _PATTERNS_MAX))
    for index, pattern in enumerate(patterns):
        here, kind = f"{path}.onPodConditions[{index}]", pattern.get("type", "")
        causes += errors_to_invalid_causes(f"{here}.type", kind, label_key_errors(kind))
        causes += _validate_required_enum(pattern.get("status", ""), f"{here}.status", STATUSES)
    if codes is not None and patterns:
        causes.append(inconsistent_field(path, "specifying both OnExitCodes and OnPodConditions is not supported"))
    if codes is None and not patterns:
        causes.append(inconsistent_field(path, "specifying one of OnExitCodes and OnPodConditions is required"))
    return causes


def _validate_required_enum(value: str, path: str, choices: tuple[str, ...]) -> list[Cause]:
    """Returns errors for a required field with a fixed set of values."""
    listed = " ".join(f'"{each}"' for each in choices)
    return validate_one_of(path, value, choices) if value else [required(path, f"valid values: [{listed}]")]


def _validate_exit_codes(codes: Document, path: str, containers: set[str]) -> list[Cause]:
    operator, values = codes.get("operator", ""), codes.get("values", [])
    causes = _validate_required_enum(operator, f"{path}.operator", _OPERATORS)
    if (name := codes.get("containerName")) is not None and name not in containers:
        why = "must be one of the container or initContainer names in the pod template"
        causes.append(invalid(f"{path}.containerName", name, why))
    if not values:
        causes.append(invalid(f"{path}.values", None, "at least one value is required"))
    elif len(values) > _VALUES_MAX:
        causes.append(too_many(f"{path}.values", len(values), _VALUES_MAX))
    seen = set()
    for index, value in enumerate(values):
        if operator == "In" and value == 0:
            causes.append(invalid(f"{path}.values[{index}]", value, "must not be 0 for the In operator"))
        if value in seen:
            causes.append(duplicate(f"{path}.values[{index}]", value))
        seen.add(value)
    if values != sorted(values):
        causes.append(invalid(f"{path}.values", values, "must be ordered"))
    return causes


def validate_success_policy(spec: Document, path: str) -> list[Cause]:
    """Returns errors for the successPolicy of a Job."""
    if spec.get("completionMode") != "Indexed":
        return [invalid(path, spec["successPolicy"], "requires indexed completion mode")]
    rules = spec["successPolicy"].get("rules", [])
    causes = []
    if not rules:
        why = "at least one rules must be specified when the successPolicy is specified"
        causes.append(required(f"{path}.rules", why))
    if len(rules) > _RULES_MAX:
        causes.append(too_many(f"{path}.rules", len(rules), _RULES_MAX))
    for index, rule in enumerate(rules):
        causes += _validate_success_rule(rule, f"{path}.rules[{index}]", spec.get("completions", 0))
    return causes


def _validate_success_rule(rule: Document, path: str, completions: int) -> list[Cause]:
    indexes, count = rule.get("succeededIndexes"), rule.get("succeededCount")
    if indexes is None and count is None:
        return [required(path, "at least one of succeededCount or succeededIndexes must be specified")]
    causes, total = [], 0
    if indexes is not None:
        if len(indexes) > _INDEXES_BYTES_MAX:
            causes.append(too_long(f"{path}.succeededIndexes", _INDEXES_BYTES_MAX))
        try:
            total = count_indexes(indexes, completions)
        except ValueError as error:
            causes.append(invalid(f"{path}.succeededIndexes", indexes, f"error parsing succeededIndexes: {error}"))
    if count is not None:
        here, why = f"{path}.succeededCount", "must be less than or equal to"
        causes += validate_non_negative(here, count)
        if count > completions:
            causes.append(invalid(here, count, f"{why} {completions} (the number of specified completions)"))
        if indexes is not None and count > total:
            what = "(the number of indexes in the specified succeededIndexes field)"
            causes.append(invalid(here, count, f"{why} {total} {what}"))
    return causes
