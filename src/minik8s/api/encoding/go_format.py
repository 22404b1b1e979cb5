"""Formats values as Go prints them: `map[a:b]`, `[x y]`, `1e+06`, `{"a":"\\u003c"}`.

Pure; for texts that clients compare.
"""

import json
from decimal import Decimal
from typing import Any

_HTML = str.maketrans({"<": "\\u003c", ">": "\\u003e", "&": "\\u0026"})
_TYPES = {
    dict: "map[string]interface {}",
    list: "[]interface {}",
    str: "string",
    bool: "bool",
    int: "int64",
    float: "float64",
    type(None): "<nil>",
}


def format_go_value(value: Any) -> str:
    """Formats a JSON value like Go's %v."""
    if isinstance(value, dict):
        return f"map[{' '.join(f'{key}:{format_go_value(value[key])}' for key in sorted(value))}]"
    if isinstance(value, list):
        return f"[{' '.join(map(format_go_value, value))}]"
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, float):
        return format_go_float(value)
    return "<nil>" if value is None else str(value)


def format_go_float(value: float) -> str:
    """Formats a number like Go's %v, which uses exponents for smaller numbers than Python does."""
    text = repr(float(value)).removesuffix(".0")
    digits = Decimal(text).normalize()
    if not value or -4 <= digits.adjusted() < 6:
        return text
    return f"{value:.{len(digits.as_tuple().digits) - 1}e}"


def encode_go_json(value: Any, *, indent: int | None = None, sort_keys: bool = True) -> str:
    """Encodes JSON as Go does: map keys are sorted, and `<`, `>` and `&` are escaped."""
    separators = (",", ":") if indent is None else None
    text = json.dumps(value, indent=indent, separators=separators, ensure_ascii=False, sort_keys=sort_keys)
    return text.translate(_HTML)


def go_type_name(value: Any) -> str:
    """Returns Go's name for the type of a decoded JSON value: `map[string]interface {}`."""
    return _TYPES[type(value)]
