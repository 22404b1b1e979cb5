"""Parses booleans and integers, and quotes text, as Go's strconv and field selectors do. Pure."""

import json
import re

TRUE = frozenset(("1", "t", "T", "true", "TRUE", "True"))
FALSE = frozenset(("0", "f", "F", "false", "FALSE", "False"))
INT64 = range(-(2**63), 2**63)
_DECIMAL = re.compile(r"([-+]?)([0-9]+)")


def parse_integer(text: str, *, is_signed: bool = True) -> int:
    """Parses a decimal number of 64 bits. Raises ValueError with Go's message."""
    why = "invalid syntax"
    match = _DECIMAL.fullmatch(text)
    if match and (is_signed or not match[1]):
        number = int(match[1] + (match[2].lstrip("0")[:21] or "0"))  # 21 digits are out of range already.
        if number in (INT64 if is_signed else range(2**64)):
            return number
        why = "value out of range"
    function = "ParseInt" if is_signed else "ParseUint"
    raise ValueError(f"strconv.{function}: parsing {go_quote(text)}: {why}")


def go_quote(text: str) -> str:
    """Quotes text like Go's %q."""
    return json.dumps(text, ensure_ascii=False)


def escape_field_value(value: str) -> str:
    """Returns a value for a field selector. The name of a role, for example, may contain `=` and `,`."""
    return re.sub(r"([\\,=])", r"\\\1", value)
