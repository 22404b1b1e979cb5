"""Validation of the conditions in the status of an object (metav1.Condition)."""

import re
from collections.abc import Sequence

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import label_key_errors
from minik8s.api.validation_causes import duplicate, invalid, required
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes, too_long, validate_one_of

STATUSES = ("False", "True", "Unknown")
_REASON = "[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?"
_INVALID_REASON = (
    "a condition reason must start with alphabetic character, optionally followed by a string of alphanumeric "
    "characters or '_,:', and must end with an alphanumeric character or '_' (e.g. 'my_name',  or 'MY_NAME',  or "
    f"'MyName',  or 'ReasonA,ReasonB',  or 'ReasonA:ReasonB', regex used for validation is '{_REASON}')"
)
_REASON_BYTES_MAX = 1024
_MESSAGE_BYTES_MAX = 32 * 1024


def validate_conditions(conditions: Sequence[Document], path: str) -> list[Cause]:
    """Returns errors for the conditions of a status."""
    causes = []
    earlier_types = set()
    for index, condition in enumerate(conditions):
        condition_type = condition.get("type", "")
        if condition_type in earlier_types:
            causes.append(duplicate(f"{path}[{index}].type", condition_type))
        earlier_types.add(condition_type)
        causes += _validate_condition(condition, f"{path}[{index}]")
    return causes


def _validate_condition(condition: Document, path: str) -> list[Cause]:
    causes = []
    condition_type = condition.get("type", "")
    causes += errors_to_invalid_causes(f"{path}.type", condition_type, label_key_errors(condition_type))
    causes += validate_one_of(f"{path}.status", condition.get("status", ""), STATUSES)
    if condition.get("observedGeneration", 0) < 0:
        why = "must be greater than or equal to zero"
        causes.append(invalid(f"{path}.observedGeneration", condition["observedGeneration"], why))
    if not condition.get("lastTransitionTime"):
        causes.append(required(f"{path}.lastTransitionTime"))

    reason = condition.get("reason", "")
    if not reason:
        causes.append(required(f"{path}.reason"))
    elif not re.fullmatch(_REASON, reason, re.ASCII):
        causes.append(invalid(f"{path}.reason", reason, _INVALID_REASON))
    for name, size_bytes_max in (("reason", _REASON_BYTES_MAX), ("message", _MESSAGE_BYTES_MAX)):
        if len(condition.get(name, "").encode()) > size_bytes_max:
            causes.append(too_long(f"{path}.{name}", size_bytes_max))
    return causes


def validate_condition_types(conditions: Sequence[Document], path: str) -> list[Cause]:
    """Returns errors for conditions that need only a unique type."""
    causes = []
    earlier_types = set()
    for index, condition in enumerate(conditions):
        condition_type = condition.get("type", "")
        if condition_type in earlier_types:
            causes.append(duplicate(f"{path}[{index}].type", condition_type))
        earlier_types.add(condition_type)
        if not condition_type:
            causes.append(required(f"{path}[{index}].type"))
    return causes
