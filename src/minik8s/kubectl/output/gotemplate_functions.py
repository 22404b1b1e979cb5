"""The functions of kubectl's Go templates. Pure. They raise ValueError or TypeError for arguments that Go refuses."""

from collections.abc import Callable
from itertools import pairwise
from typing import Any
from urllib.parse import quote_plus

from minik8s.api.encoding.base64_text import decode_base64
from minik8s.api.encoding.go_format import format_go_value
from minik8s.kubectl.output.go_printf import GoInt, bytes_of, printf, text_of, type_name


def _kind(value: Any) -> type:
    return int if isinstance(value, GoInt) else type(value)


def _equals(left: Any, right: Any) -> bool:
    if left is None or right is None:
        return left is right
    if _kind(left) is not _kind(right) or isinstance(left, dict | list):
        raise ValueError("incompatible types for comparison")
    return bool(left == right)


def _is_less(left: Any, right: Any) -> bool:
    if not {_kind(left), _kind(right)} <= {int, float, str}:
        raise ValueError("invalid type for comparison")
    return not _equals(left, right) and bool(left < right)


def _elements(value: Any) -> Any:
    if not isinstance(value, str | list | dict):
        raise ValueError(f"a value of type {type_name(value)} has no elements")
    return bytes_of(value) if isinstance(value, str) else value


def _index(value: Any, *keys: Any) -> Any:
    for key in keys:
        elements = _elements(value)
        if isinstance(elements, dict):
            value = elements.get(_string(key))
        elif _kind(key) is int and 0 <= key < len(elements):
            value = elements[key]
        else:
            raise ValueError(f"index out of range: {key}")
    return value


def _exists(value: Any, *keys: Any) -> bool:
    try:
        return _index(value, *keys) is not None
    except ValueError:
        return False


def _slice(value: Any, start: int = 0, end: int | None = None) -> Any:
    if not isinstance(value, str | list):
        raise ValueError(f"can't slice item of type {type_name(value)}")
    elements = _elements(value)
    end = len(elements) if end is None else end
    if not 0 <= start <= end <= len(elements):
        raise ValueError(f"index out of range: {start}:{end}")
    return text_of(elements[start:end]) if isinstance(value, str) else elements[start:end]


def _print(*values: Any) -> str:
    """Puts a space between two values if neither is a string."""
    texts = []
    for previous, value in pairwise(["", *values]):
        if not isinstance(previous, str) and not isinstance(value, str):
            texts.append(" ")
        texts.append(format_go_value(value))
    return "".join(texts)


def _string(value: Any) -> str:
    if not isinstance(value, str):
        raise ValueError(f"wrong type for value; expected string; got {type_name(value)}")
    return value


FUNCTIONS: dict[str, Callable[..., Any]] = {
    "not": lambda value: not value,
    "eq": lambda left, first, *others: any(_equals(left, right) for right in (first, *others)),
    "ne": lambda left, right: not _equals(left, right),
    "lt": _is_less,
    "le": lambda left, right: not _is_less(right, left),
    "gt": lambda left, right: _is_less(right, left),
    "ge": lambda left, right: not _is_less(left, right),
    "len": lambda value: GoInt(len(_elements(value))),
    "index": _index,
    "slice": _slice,
    "exists": _exists,
    "print": _print,
    "println": lambda *values: " ".join(map(format_go_value, values)) + "\n",
    "printf": printf,
    "urlquery": lambda value: quote_plus(bytes_of("<no value>" if value is None else _print(value))),
    "base64decode": lambda text: text_of(decode_base64(_string(text))),
}
