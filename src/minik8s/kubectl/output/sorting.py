"""Sorting for `kubectl get --sort-by`: numbers and quantities by amount (`9` before `1k`), others as text. Pure."""

from functools import cmp_to_key
from typing import Any

from minik8s.api.documents import Document
from minik8s.api.syntax.quantity import parse
from minik8s.kubectl.connection.errors import CommandError, go_quote
from minik8s.kubectl.output import jsonpath


def sorted_indices(path: str, documents: list[Document]) -> list[int]:
    """Returns the indices of `documents` in sorted order. Raises CommandError if no document has the field."""
    values = [next(iter(jsonpath.find(path, document)), None) for document in documents]
    if documents and all(value is None for value in values):
        raise CommandError(f"couldn't find any field with path {go_quote(path)} in the list of objects")
    key = cmp_to_key(_compare_values)
    return sorted(range(len(documents)), key=lambda place: key(values[place]))


def _compare_values(left: Any, right: Any) -> int:
    if left is None or right is None:
        return (left is not None) - (right is not None)
    if isinstance(left, str) and isinstance(right, str):
        amounts = _parse_quantity(left), _parse_quantity(right)
        if None not in amounts:
            left, right = amounts
    try:
        return int(left > right) - int(left < right)
    except TypeError:
        return 0


def _parse_quantity(text: str) -> Any:
    try:
        return parse(text)
    except ValueError:
        return None
