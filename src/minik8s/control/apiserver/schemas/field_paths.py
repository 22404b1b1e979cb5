"""Resolves field paths in a schema, such as `.spec.name` and `.spec['a.b']`. Pure.

Used by `keyword_validation` for the fieldPath of CEL rules, and by `definition_validation` for selectableFields. As
ValidFieldPath in k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel.
"""

import re

from minik8s.api.documents import Document

_STEP = re.compile(r"'(?:[^'\\]|\\.)*'|[.\[\]]|[^.\[\]']+|'[^.\[\]]*", re.DOTALL)
_ESCAPES = dict(zip("abfnrtv'\\", "\a\b\f\n\r\t\v'\\", strict=True))


class InvalidFieldPath(ValueError):
    """A field path is invalid or not in the schema. The message says why."""


def resolve_field_path(schema: Document, path: str, *, allows_brackets: bool = True) -> tuple[str, Document]:
    """Returns the path as shown in messages, and the schema of the field. Raises InvalidFieldPath."""
    steps = [match[0] for match in _STEP.finditer(path)]
    shown, place = "", schema
    while steps:
        step = steps.pop(0)
        if step == ".":
            name = _pop_path_token(steps)
        elif step == "[":
            if not allows_brackets:
                raise InvalidFieldPath("array notation is not allowed")
            name = _unquote(_pop_path_token(steps))
            if (end := _pop_path_token(steps)) != "]":
                raise InvalidFieldPath(f"expected ] but got {end}")
        else:
            raise InvalidFieldPath(f"expected [ or . but got: {step}")
        is_map = not place.get("properties") and place.get("additionalProperties") is not None
        inner = place.get("additionalProperties") if is_map else (place.get("properties") or {}).get(name)
        if not isinstance(inner, dict):
            raise InvalidFieldPath("does not refer to a valid field")
        shown += f"[{name}]" if is_map else f".{name}" if shown else name
        place = inner
    return shown, place


def _pop_path_token(steps: list[str]) -> str:
    if not steps:
        raise InvalidFieldPath("unexpected end of JSON path")
    return steps.pop(0)


def _unquote(token: str) -> str:
    if len(token) < 2 or token[0] != "'" or token[-1] != "'":
        raise InvalidFieldPath(f"expected single quoted string but got {token}")
    return re.sub(r"\\(.)", _unescape_match, token[1:-1], flags=re.DOTALL)


def _unescape_match(match: re.Match[str]) -> str:
    if match[1] not in _ESCAPES:
        raise InvalidFieldPath(f"invalid string literal: invalid escape char {match[0]}")
    return _ESCAPES[match[1]]
