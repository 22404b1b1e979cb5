"""The steps of a JSONPath expression: each takes a list of values and returns the values that it selects. Pure.

`jsonpath` combines them. Rules and wording are those of k8s.io/client-go/util/jsonpath.
"""

import operator
from collections.abc import Callable, Iterator
from itertools import islice
from typing import Any

from minik8s.api.encoding.go_format import format_go_value, go_type_name

ALL = 10**9  # larger than the length of any list
_COMPARE: dict[str, Callable[[Any, Any], bool]] = {
    "==": operator.eq,
    "!=": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}

Step = Callable[[list[Any]], list[Any]]


class JsonpathLookupError(ValueError):
    """A path that does not fit the document: an index out of bounds, or a comparison of text and numbers."""


class _MissingJsonpathField(JsonpathLookupError):
    """A required field that does not exist."""


def apply_steps(steps: tuple[Step, ...], values: list[Any]) -> list[Any]:
    """Applies the steps one after the other. Raises JsonpathLookupError."""
    for step in steps:
        values = step(values)
    return values


def apply_step_with_limit(step: Step, most: int, values: list[Any]) -> list[Any]:
    """Wraps a step so that it raises JsonpathLookupError if it returns more than `most` values."""
    results = step(values)
    if len(results) > most:
        raise JsonpathLookupError(f"more than {most} values")
    return results


def evaluate_text_literal(text: str, values: list[Any]) -> list[Any]:
    """`"text"`: returns the text, whatever the input is."""
    return [text]


def evaluate_scalar_literal(number: float, values: list[Any]) -> list[Any]:
    """`5`, `true`: returns the constant for each input value."""
    return [number] * len(values)


def reject_unknown_identifier(why: str, values: list[Any]) -> list[Any]:
    """A word without a meaning: raises JsonpathLookupError."""
    raise JsonpathLookupError(why)


def select_field(name: str, values: list[Any]) -> list[Any]:
    """`.name`: selects a field of each object."""
    return [value[name] for value in values if isinstance(value, dict) and name in value]


def select_required_field(name: str, values: list[Any]) -> list[Any]:
    """Like `select_field`, but raises JsonpathLookupError if none of the values has the field."""
    results = select_field(name, values)
    if values and not results:
        raise _MissingJsonpathField(f"{name} is not found")
    return results


def select_wildcard(values: list[Any]) -> list[Any]:
    """`.*`: selects all items and fields; of a text its bytes, as upstream."""
    return [child for value in values for child in _child_values(value)]


def _child_values(value: Any) -> list[Any]:
    if isinstance(value, dict):
        return list(value.values())
    return value if isinstance(value, list) else list(value.encode()) if isinstance(value, str) else []


def select_recursive(most: int, values: list[Any]) -> list[Any]:
    """`..`: selects each value and all non-empty values within it."""
    return list(islice(_walk_descendants(values), most + 1))


def _walk_descendants(values: list[Any]) -> Iterator[Any]:
    for value in values:
        if children := _child_values(value):
            yield value
            yield from _walk_descendants(children)


def select_slice(start: int, end: int | None, stride: int | None, values: list[Any]) -> list[Any]:
    """`[0]`, `[1:3]`, `[::2]`: selects items of each list."""
    results: list[Any] = []
    for value in values:
        if value is None:
            continue
        if not isinstance(value, list):
            raise JsonpathLookupError(f"{go_type_name(value)} is not array or slice")
        length = len(value)
        first = start + length if start < 0 else start
        last = length if end is None else end + length if end < 0 else end
        if first == last:
            return results  # As upstream, the rest of the slice is not checked.
        for index, is_there in ((first, 0 <= first < length), (last - 1, 0 <= last <= length)):
            if not is_there:
                raise JsonpathLookupError(f"array index out of bounds: index {index}, length {length}")
        if first > last:
            raise JsonpathLookupError(f"starting index {first} is greater than ending index {last}")
        if stride is not None and stride <= 0:
            raise JsonpathLookupError("step must be > 0")
        results += value[first:last:stride]
    return results


def select_union(parts: list[tuple[Step, ...]], values: list[Any]) -> list[Any]:
    """`[0,2]`, `['a','b']`: selects the results of each part."""
    return [value for steps in parts for value in apply_steps(steps, values)]


def filter_items(condition: Callable[[Any], bool], values: list[Any]) -> list[Any]:
    """`[?(…)]`: selects the list items for which a condition holds."""
    for value in values:
        if not isinstance(value, list):
            raise JsonpathLookupError(f"{format_go_value(value)} is not array or slice and cannot be filtered")
    return [item for value in values for item in value if condition(item)]


def field_exists(steps: tuple[Step, ...], item: Any) -> bool:
    """`@.name`: whether an item has this field."""
    try:
        return bool(apply_steps(steps, [item]))
    except _MissingJsonpathField:
        return False
    except JsonpathLookupError:
        return True  # As upstream: a path that fails counts as existing.


def compare_operands(left: tuple[Step, ...], sign: str, right: tuple[Step, ...], item: Any) -> bool:
    """`@.name=="a"`: compares a field of an item with a value."""
    sides = []
    for steps in (left, right):
        matches = apply_steps(steps, [item])
        if not matches:
            return False
        if len(matches) > 1:
            raise JsonpathLookupError("can only compare one element at a time")
        sides += matches
    if sign not in _COMPARE:
        raise JsonpathLookupError(f"unrecognized filter operator {sign}")
    left_type, right_type = map(type, sides)
    if not {left_type, right_type} <= {str, int, float, bool}:
        raise JsonpathLookupError("invalid type for comparison")
    if left_type is not right_type:
        raise JsonpathLookupError("incompatible types for comparison")
    if left_type is bool and sign not in ("==", "!="):
        raise JsonpathLookupError("invalid type for comparison")
    return _COMPARE[sign](*sides)
