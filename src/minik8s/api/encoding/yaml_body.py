"""Decodes YAML request bodies (YAML 1.1, one document) to the JSON tree that Go's decoder produces.

Plain scalars are resolved by rules of our own rather than PyYAML's, because they differ: `y` and `n` are booleans,
`0644` is octal, `22:22` and dates are strings. The tree is built from libyaml's events, not by PyYAML's composer, whose
recursion a nested body can drive into a crash. Aliases are expanded into copies, and no body may expand to more
values than it has bytes, so that a few lines cannot fill the memory.
"""

import base64
import re
from collections.abc import Callable, Sequence
from typing import Any

import yaml

from minik8s.api.encoding import duplicate_keys
from minik8s.api.encoding.duplicate_keys import ObjectWithDuplicateKeys

DEPTH_MAX = 200
_BOOLEANS = {
    **dict.fromkeys(("y", "Y", "yes", "Yes", "YES", "true", "True", "TRUE", "on", "On", "ON"), True),
    **dict.fromkeys(("n", "N", "no", "No", "NO", "false", "False", "FALSE", "off", "Off", "OFF"), False),
}
_NULLS = frozenset(("", "~", "null", "Null", "NULL"))
_INTEGER = re.compile(r"[-+]?(0b[01_]+|0o?[0-7_]+|0x[0-9a-fA-F_]+|[0-9][0-9_]*)")
_FLOAT = re.compile(r"[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?")
_BINARY_TAG = "tag:yaml.org,2002:binary"
_TYPES_OF_TAGS: dict[str, tuple[type, ...]] = {
    "tag:yaml.org,2002:int": (int,),
    "tag:yaml.org,2002:float": (float, int),
    "tag:yaml.org,2002:bool": (bool,),
    "tag:yaml.org,2002:null": (type(None),),
}


def decode_yaml(body: bytes, *, is_first: bool = False) -> Any:
    """Decodes a body. Raises ValueError with a message for the user unless it is one valid document.

    `is_first`: read only the first document, and ignore further ones.
    """
    loader = yaml.CSafeLoader(body)
    try:
        return _TreeBuilder(loader, values_max=len(body) + 1000).build_document(is_first=is_first)
    except yaml.YAMLError as error:
        raise ValueError(f"yaml: {_format_syntax_error(error)}") from None
    finally:
        loader.dispose()


def duplicate_key_errors(tree: Any) -> tuple[str, ...]:
    """Yields the error for each duplicate key, with the message of Go's library."""
    objects = (each for _, each in duplicate_keys.find_duplicate_keys(tree))
    places = sorted(place for each in objects for place in zip(each.lines, each.names, strict=True))
    return tuple(f'line {line}: key "{name}" already set in map' for line, name in places)


def join_error_messages(faults: Sequence[str]) -> str:
    """Combines errors into one message, for requests that are rejected."""
    return "yaml: unmarshal errors:" + "".join(f"\n  {error}" for error in faults)


def _format_syntax_error(error: yaml.YAMLError) -> str:
    """Formats a syntax error like Go's parser, which counts lines from 0 and does not name the first line."""
    mark, context = getattr(error, "problem_mark", None), getattr(error, "context_mark", None)
    problem = getattr(error, "problem", None) or str(error).partition("\n")[0]
    line = mark.line if mark else 0
    if line and isinstance(error, yaml.scanner.ScannerError):
        line += 1
    line = line or (context.line if context else 0)
    return f"line {line}: {problem}" if line else problem


class _TreeBuilder:
    """Builds the tree from the events of the YAML parser, and limits the number of values."""

    def __init__(self, loader: yaml.CSafeLoader, *, values_max: int) -> None:
        self._next: Callable[[], Any] = loader.get_event
        self._left = values_max
        self._anchored: dict[str, Any] = {}

    def build_document(self, *, is_first: bool) -> Any:
        self._next()  # skip the start of the stream
        if isinstance(self._next(), yaml.StreamEndEvent):
            return None
        tree = self._build_value(self._next(), 0)
        self._next()  # skip the end of the document
        if is_first or isinstance(self._next(), yaml.StreamEndEvent):
            return tree
        raise ValueError("yaml: expected a single document, but another one follows")

    def _build_value(self, event: Any, depth: int) -> Any:
        self._count_and_check_limits(depth)
        if isinstance(event, yaml.AliasEvent):
            if event.anchor not in self._anchored:
                raise ValueError(f"yaml: unknown anchor '{event.anchor}' referenced")
            return self._copy_subtree(self._anchored[event.anchor], depth)
        if isinstance(event, yaml.ScalarEvent):
            value: Any = _parse_scalar(event)
        elif isinstance(event, yaml.SequenceStartEvent):
            value = []
            while not isinstance(item := self._next(), yaml.SequenceEndEvent):
                value.append(self._build_value(item, depth + 1))
        else:
            value = self._build_mapping(depth)
        if event.anchor:  # Registered only here: an alias within its own anchor is an error.
            self._anchored[event.anchor] = value
        return value

    def _build_mapping(self, depth: int) -> dict[str, Any]:
        own: dict[str, Any] = {}
        merged: dict[str, Any] = {}
        repeated: list[tuple[str, int]] = []
        while not isinstance(event := self._next(), yaml.MappingEndEvent):
            key = self._build_value(event, depth + 1)
            value = self._build_value(self._next(), depth + 1)
            if key == "<<" and isinstance(event, yaml.ScalarEvent) and event.implicit[0]:
                merged = _merge_key_entries(value) | merged
                continue
            if isinstance(key, dict | list):
                raise ValueError(f"yaml: line {event.start_mark.line + 1}: a key must be a scalar")
            name = _key_to_string(key)
            if name in own:
                repeated.append((name, event.start_mark.line + 1))
            own[name] = value
        if not repeated:
            return merged | own
        tree = ObjectWithDuplicateKeys(merged | own)
        tree.names, tree.lines = zip(*repeated, strict=True)
        return tree

    def _copy_subtree(self, tree: Any, depth: int) -> Any:
        self._count_and_check_limits(depth)
        if isinstance(tree, dict):
            return {key: self._copy_subtree(value, depth + 1) for key, value in tree.items()}
        return [self._copy_subtree(item, depth + 1) for item in tree] if isinstance(tree, list) else tree

    def _count_and_check_limits(self, depth: int) -> None:
        self._left -= 1
        if self._left < 0:
            raise ValueError("yaml: document contains excessive aliasing")
        if depth > DEPTH_MAX:
            raise ValueError("yaml: exceeded max depth")


def _merge_key_entries(value: Any) -> dict[str, Any]:
    """Returns the keys that the merge key `<<` adds. Earlier sources take precedence."""
    merged: dict[str, Any] = {}
    for source in value if isinstance(value, list) else [value]:
        if not isinstance(source, dict):
            raise ValueError("yaml: map merge requires map or sequence of maps as the value")
        merged = source | merged
    return merged


def _parse_scalar(event: yaml.ScalarEvent) -> Any:
    text: str = event.value
    if event.tag == _BINARY_TAG:
        return _decode_binary(text)
    if event.tag in _TYPES_OF_TAGS:
        value = _parse_plain_scalar(text)
        if type(value) not in _TYPES_OF_TAGS[event.tag]:
            tag = event.tag.rpartition(":")[2]
            raise ValueError(f"yaml: cannot decode a value as a !!{tag}")
        return value
    is_plain = event.implicit[0]
    return _parse_plain_scalar(text) if is_plain else text


def _decode_binary(text: str) -> str:
    """As in Go, the bytes become a string, in which JSON replaces each byte that is not UTF-8."""
    try:
        data = base64.b64decode(re.sub(r"[\r\n]", "", text), validate=True)
    except ValueError:
        raise ValueError("yaml: !!binary value contains invalid base64 data") from None
    return re.sub(r"[\udc80-\udcff]", "\ufffd", data.decode(errors="surrogateescape"))


def _parse_plain_scalar(text: str) -> Any:
    if text in _BOOLEANS:
        return _BOOLEANS[text]
    if text in _NULLS:
        return None
    if _INTEGER.fullmatch(text):
        return _parse_integer(text.replace("_", ""))
    return float(text) if _FLOAT.fullmatch(text) else text


def _parse_integer(text: str) -> int | str:
    sign = -1 if text.startswith("-") else 1
    digits = text.lstrip("+-")
    if len(digits) > 40:
        return text
    if re.fullmatch(r"0[0-7]+", digits):
        return sign * int(digits, 8)
    return sign * (int(digits, 0) if digits[1:2] in ("b", "o", "x") else int(digits))


def _key_to_string(key: Any) -> str:
    """Converts a YAML key to a string, as JSON requires."""
    if isinstance(key, bool):
        return "true" if key else "false"
    return "null" if key is None else str(key)
