"""Escapes field names that are not CEL identifiers: `self.a__dash__b` is the field `a-b`. Pure.

As k8s.io/apiserver/pkg/cel/escaping.go. Only field names are escaped, not the keys of maps.
"""

import re
from collections.abc import Iterable, Mapping
from typing import Any

from minik8s.control.apiserver.cel.parser import RESERVED
from minik8s.kit.data.bounded_cache import cached_for_short_texts

KEYWORDS = RESERVED | {"true", "false", "null", "in"}
_CHARACTERS = {"__": "underscores", ".": "dot", "-": "dash", "/": "slash"}
# What the word in an escape sequence stands for: "__dash__" for "-", and "__in__" for the keyword "in".
_WORDS = {word: characters for characters, word in _CHARACTERS.items()} | {word: word for word in KEYWORDS}
_ESCAPABLE = re.compile(r"__|[./-]")
_ESCAPED = re.compile(r"__([^_]+)__")  # __dash__
_IDENTIFIER = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")


@cached_for_short_texts(4096)
def escape_field_name(name: str) -> str | None:
    """Returns the CEL identifier of a field, or None if there is none."""
    if name in KEYWORDS:
        return f"__{name}__"
    text = _ESCAPABLE.sub(lambda match: f"__{_CHARACTERS[match[0]]}__", name)
    return text if _IDENTIFIER.fullmatch(text) else None


def unescape_field_name(identifier: str) -> str:
    """Returns the field name of a CEL identifier."""
    return _ESCAPED.sub(lambda match: _WORDS.get(match[1], match[0]), identifier)


class EscapedFields(dict[str, Any]):
    """An object whose fields can be accessed by escaped and unescaped names: `a__dash__b` and `a-b`."""

    def __init__(self, fields: Iterable[tuple[str, Any]] = (), unnamed: Mapping[str, Any] | None = None) -> None:
        """`unnamed`: fields without a CEL identifier, which only matter for comparisons."""
        super().__init__(fields)
        self.unnamed = unnamed or {}

    def __missing__(self, name: str) -> Any:
        alias = _toggle_field_name_escaping(name)
        if super().__contains__(alias):
            return self[alias]
        raise KeyError(name)

    def __contains__(self, name: object) -> bool:
        return super().__contains__(name) or (
            isinstance(name, str) and super().__contains__(_toggle_field_name_escaping(name))
        )


def _toggle_field_name_escaping(name: str) -> str:
    """Returns the other spelling of a name: `a-b` for `a__dash__b`, and `__namespace__` for `namespace`."""
    return unescape_field_name(name) if "__" in name else f"__{name}__"


def with_escaped_fields(document: Any) -> Any:
    """Converts all objects in a document without a schema to EscapedFields, as for the claims of a token."""
    if isinstance(document, dict):
        return EscapedFields((name, with_escaped_fields(value)) for name, value in document.items())
    if isinstance(document, list | tuple):
        return [with_escaped_fields(value) for value in document]
    return document
