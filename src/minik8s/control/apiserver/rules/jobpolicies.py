"""Validation of a Job's podFailurePolicy and successPolicy."""

from collections.abc import Sequence

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import label_key_errors
from minik8s.api.validation_causes import duplicate, invalid, required
from minik8s.control.apiserver.bodies.validation_causes import (
    duplicate_indices,
    errors_to_invalid_causes,
    inconsistent_field,
    too_long,
    too_many,
    validate_non_negative,
    validate_one_of,
)
from minik8s.control.apiserver.rules.conditions import STATUSES
from minik8s.control.apiserver.rules.jobindexes import count_indexes

_ACTIONS = ("Count", "FailIndex", "FailJob", "Ignore")
_OPERATORS = ("In", "NotIn")
_RULES_MAX = 20
_PATTERNS_MAX = 20
_EXIT_CODES_MAX = 255
_INDEXES_BYTES_MAX = 64 * 1024


def validate_failure_policy(spec: Document, path: str) -> list[Cause]:
    """Returns errors for the podFailurePolicy of a Job."""
    pod_spec = spec.get("template", {}).get("spec", {})
    containers = [*(pod_spec.get("containers") or ()), *(pod_spec.get("initContainers") or ())]
    container_names = {container.get("name") for container in containers}
    has_index_limit = "backoffLimitPerIndex" in spec

    rules = spec["podFailurePolicy"].get("rules") or []
    causes = []
    if len(rules) > _RULES_MAX:
        causes.append(too_many(f"{path}.rules", len(rules), _RULES_MAX))
    for index, rule in enumerate(rules):
        rule_path = f"{path}.rules[{index}]"
        causes += _validate_failure_rule(rule, rule_path, container_names, has_index_limit=has_index_limit)
    return causes


def _validate_failure_rule(
    rule: Document, path: str, container_names: set[str], *, has_index_limit: bool
) -> list[Cause]:
    action = rule.get("action", "")
    causes = _validate_required_choice(f"{path}.action", action, _ACTIONS)
    if action == "FailIndex" and not has_index_limit:
        causes.append(invalid(f"{path}.action", action, "requires the backoffLimitPerIndex to be set"))

    has_exit_codes = "onExitCodes" in rule
    patterns = rule.get("onPodConditions") or []
    if has_exit_codes:
        causes += _validate_exit_codes(rule["onExitCodes"], f"{path}.onExitCodes", container_names)
    causes += _validate_condition_patterns(patterns, f"{path}.onPodConditions")

    if has_exit_codes and patterns:
        causes.append(inconsistent_field(path, "specifying both OnExitCodes and OnPodConditions is not supported"))
    if not has_exit_codes and not patterns:
        causes.append(inconsistent_field(path, "specifying one of OnExitCodes and OnPodConditions is required"))
    return causes


def _validate_exit_codes(requirement: Document, path: str, container_names: set[str]) -> list[Cause]:
    operator = requirement.get("operator", "")
    causes = _validate_required_choice(f"{path}.operator", operator, _OPERATORS)
    container_name = requirement.get("containerName")
    if container_name is not None and container_name not in container_names:
        why = "must be one of the container or initContainer names in the pod template"
        causes.append(invalid(f"{path}.containerName", container_name, why))

    codes = requirement.get("values") or []
    if not codes:
        causes.append(invalid(f"{path}.values", None, "at least one value is required"))
    if len(codes) > _EXIT_CODES_MAX:
        causes.append(too_many(f"{path}.values", len(codes), _EXIT_CODES_MAX))
    duplicates = duplicate_indices(codes)
    for index, code in enumerate(codes):
        if operator == "In" and code == 0:
            causes.append(invalid(f"{path}.values[{index}]", code, "must not be 0 for the In operator"))
        if index in duplicates:
            causes.append(duplicate(f"{path}.values[{index}]", code))
    if codes != sorted(codes):
        causes.append(invalid(f"{path}.values", codes, "must be ordered"))
    return causes


def _validate_condition_patterns(patterns: list[Document], path: str) -> list[Cause]:
    causes = []
    if len(patterns) > _PATTERNS_MAX:
        causes.append(too_many(path, len(patterns), _PATTERNS_MAX))
    for index, pattern in enumerate(patterns):
        condition_type = pattern.get("type", "")
        causes += errors_to_invalid_causes(f"{path}[{index}].type", condition_type, label_key_errors(condition_type))
        causes += _validate_required_choice(f"{path}[{index}].status", pattern.get("status", ""), STATUSES)
    return causes


def _validate_required_choice(path: str, value: str, supported: Sequence[str]) -> list[Cause]:
    if not value:
        quoted = " ".join(f'"{choice}"' for choice in supported)
        return [required(path, f"valid values: [{quoted}]")]
    return validate_one_of(path, value, supported)


def validate_success_policy(spec: Document, path: str) -> list[Cause]:
    """Returns errors for the successPolicy of a Job."""
    policy = spec["successPolicy"]
    if spec.get("completionMode") != "Indexed":
        return [invalid(path, policy, "requires indexed completion mode")]

    rules = policy.get("rules") or []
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
    indexes = rule.get("succeededIndexes")
    count = rule.get("succeededCount")
    if indexes is None and count is None:
        return [required(path, "at least one of succeededCount or succeededIndexes must be specified")]

    causes = []
    index_count = 0  # A malformed list has no indexes.
    if indexes is not None:
        if len(indexes) > _INDEXES_BYTES_MAX:
            causes.append(too_long(f"{path}.succeededIndexes", _INDEXES_BYTES_MAX))
        try:
            index_count = count_indexes(indexes, completions)
        except ValueError as error:
            causes.append(invalid(f"{path}.succeededIndexes", indexes, f"error parsing succeededIndexes: {error}"))

    if count is not None:
        count_path = f"{path}.succeededCount"
        causes += validate_non_negative(count_path, count)
        if count > completions:
            why = f"must be less than or equal to {completions} (the number of specified completions)"
            causes.append(invalid(count_path, count, why))
        if indexes is not None and count > index_count:
            limit = f"{index_count} (the number of indexes in the specified succeededIndexes field)"
            causes.append(invalid(count_path, count, f"must be less than or equal to {limit}"))
    return causes
