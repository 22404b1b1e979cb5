"""Creates the causes of validation errors (422), with kube-apiserver's messages.

Includes the functions of `api.validation_causes`, so that validation imports one module.
"""

from collections.abc import Callable, Hashable, Iterable
from typing import Any

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import (
    format_field_value,
    invalid,
    new_cause,
    not_supported,
    required,
)
from minik8s.kit.data.json_tree import to_hashable


def inconsistent_field(path: str, why: str) -> Cause:
    """A field conflicts with itself or others. The message does not include its value."""
    return new_cause("FieldValueInvalid", f"Invalid value: {why}", path)


def not_found(path: str, value: Any, why: str = "") -> Cause:
    """A reference to an object that does not exist."""
    detail = f": {why}" if why else ""
    return new_cause("FieldValueNotFound", f"Not found: {format_field_value(value)}{detail}", path)


def too_long(path: str, size_bytes_max: int) -> Cause:
    """A text or data is larger than a limit."""
    limit = _pluralize_count(size_bytes_max, "byte")
    return new_cause("FieldValueTooLong", f"Too long: may not be more than {limit}", path)


def too_many(path: str, count: int, count_max: int) -> Cause:
    """A list has more items than allowed."""
    limit = _pluralize_count(count_max, "item")
    return new_cause("FieldValueTooMany", f"Too many: {count}: must have at most {limit}", path)


def errors_to_invalid_causes(path: str, value: Any, faults: Iterable[str]) -> list[Cause]:
    """Returns one cause for each error in a value."""
    return [invalid(path, value, error) for error in faults]


def validate_required_text(path: str, text: str, syntax_errors: Callable[[str], Iterable[str]]) -> list[Cause]:
    """Returns a cause if a text is empty, or else one for each error in its syntax."""
    if not text:
        return [required(path)]
    return [invalid(path, text, error) for error in syntax_errors(text)]


def validate_immutable(path: str, new: Any, old: Any) -> list[Cause]:
    """Returns a cause if an immutable field has changed."""
    return [] if new == old else [invalid(path, new, "field is immutable")]


def validate_immutable_spec(new: Document, old: Document) -> list[Cause]:
    """Returns a cause if the spec of an object has changed."""
    return validate_immutable("spec", new["spec"], old.get("spec"))


def validate_one_of(path: str, value: Any, supported: Iterable[str]) -> list[Cause]:
    """Returns a cause if a value is not supported."""
    supported = list(supported)
    return [] if value in supported else [not_supported(path, value, supported)]


def validate_non_negative(path: str, value: int) -> list[Cause]:
    """Returns a cause if a number is negative."""
    return [invalid(path, value, "must be greater than or equal to 0")] if value < 0 else []


def validate_port_number(path: str, value: int) -> list[Cause]:
    """Returns a cause if a number is not a valid port."""
    return [] if 1 <= value <= 65535 else [invalid(path, value, "must be between 1 and 65535, inclusive")]


def duplicate_indices(values: Iterable[Any]) -> set[int]:
    """Returns the indices of values that occur earlier in the list."""
    earlier: set[Hashable] = set()
    duplicates = set()
    for index, value in enumerate(map(to_hashable, values)):
        if value in earlier:
            duplicates.add(index)
        earlier.add(value)
    return duplicates


def _pluralize_count(count: int, noun: str) -> str:
    return f"{count} {noun}" if count == 1 else f"{count} {noun}s"
