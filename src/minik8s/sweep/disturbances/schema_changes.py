"""Finds valid changes of a custom resource by the schema of its CustomResourceDefinition. Pure."""

from collections.abc import Iterator, Sequence
from typing import Any

Document = dict[str, Any]
Path = tuple[str, ...]
_SEPARATORS = frozenset(".=")
"""Keys of maps with these characters cannot be part of a path."""


def changes(document: Document, schema: Document) -> Iterator[tuple[Path, Any]]:
    """Yield a path in the spec of an object and another valid value, for each number, boolean and enumeration.

    These include optional fields that are not set, but not those of pods. Other strings are left out: the schema does
    not say what they mean.
    """
    yield from _changes(document.get("spec"), _property(schema, "spec"), ("spec",), is_pod=False)


def schema_of(definition: Document, version: str) -> Document:
    """Return the schema for a version in a CustomResourceDefinition."""
    for each in definition["spec"]["versions"]:
        if each["name"] == version:
            return (each.get("schema") or {}).get("openAPIV3Schema") or {}
    return {}


def merge_patch(document: Document, path: Sequence[str], value: Any) -> Document:
    """Return the JSON merge patch that sets one field of an object, or removes it if the value is None.

    A merge patch cannot change a part of a list, so it contains the whole list.
    """
    for depth in range(len(path)):
        if isinstance(whole := value_at(document, path[:depth]), list):
            path, value = path[:depth], _changed(whole, path[depth:], value)
            break
    for name in reversed(path):
        value = {name: value}
    return value


def value_at(document: Any, path: Sequence[str]) -> Any:
    """Return the value of a field; None if it is not set. The items of lists have numbers as their names."""
    value = document
    for name in path:
        if isinstance(value, list):
            value = value[int(name)] if int(name) < len(value) else None
        else:
            value = value.get(name) if isinstance(value, dict) else None
    return value


def _changed(whole: Any, path: Sequence[str], value: Any) -> Any:
    """Return a copy of a value in which one field is changed, or removed if its value is None."""
    if not path:
        return value
    name, *rest = path
    if isinstance(whole, list):
        return [_changed(each, rest, value) if str(number) == name else each for number, each in enumerate(whole)]
    others = {key: each for key, each in whole.items() if key != name}
    changed = _changed(whole.get(name), rest, value)
    return others if changed is None else others | {name: changed}


def _changes(value: Any, schema: Document, path: Path, *, is_pod: bool) -> Iterator[tuple[Path, Any]]:
    if isinstance(value, dict):
        is_pod = is_pod or "containers" in value
        for name, part in value.items():
            if _SEPARATORS.isdisjoint(name):
                yield from _changes(part, _property(schema, name), (*path, name), is_pod=is_pod)
        for name, part in {} if is_pod else (schema.get("properties") or {}).items():
            if name not in value and (other := _optional_value(part)) is not None:
                yield (*path, name), other
    elif isinstance(value, list):
        for number, part in enumerate(value):
            yield from _changes(part, schema.get("items") or {}, (*path, str(number)), is_pod=is_pod)
    elif (other := _other_value(value, schema)) is not None:
        yield path, other


def _other_value(value: Any, schema: Document) -> Any:
    """Return another valid value for a field; None if the schema tells too little."""
    kind, options = schema.get("type"), schema.get("enum")
    if options:
        return next((other for other in options if other != value), None)
    if kind == "boolean" and isinstance(value, bool):
        return not value
    if kind == "integer" and isinstance(value, int):
        if value < schema.get("maximum", value + 1):
            return value + 1
        if value > schema.get("minimum", value):
            return value - 1
    return None


def _optional_value(schema: Document) -> Any:
    """Return a valid value for a field that is not set. It is not the default."""
    if schema.get("type") == "boolean" or schema.get("enum"):
        return _other_value(schema.get("default", False), schema)
    return _other_value(schema["default"], schema) if "default" in schema else None


def _property(schema: Document, name: str) -> Document:
    others = schema.get("additionalProperties")
    return (schema.get("properties") or {}).get(name) or (others if isinstance(others, dict) else {})
