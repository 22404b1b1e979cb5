"""Finds valid changes of a custom resource by the schema of its CustomResourceDefinition. Pure.

The change `PATH=JSON` sets a field, or removes it by `null`. `PATH+=JSON` adds to a map or a list.
"""

import json
from collections.abc import Iterator, Sequence
from typing import Any

from minik8s.sweep.disturbances.field_values import (
    BROKEN_IMAGE,
    alternative_string,
    is_image_field,
    safe_map_or_list_additions,
)

Document = dict[str, Any]
Path = tuple[str, ...]
_SEPARATORS = frozenset(".=")
"""Keys of maps with these characters cannot be part of a path."""


_UNSET_DEPTH = 2
"""How many objects that are not set may lie above a field that is added."""
_REFERENCES = ("name", "namespace", "kind", "apiVersion", "key")
_NOT_DESIRED = ("apiVersion", "kind", "metadata", "status")


def all_possible_field_changes(document: Document, schema: Document) -> list[str]:
    """Return a change for each field that can be given another value, be added to, or be left out."""
    spec = _desired_state(document, schema)
    values = [*alternative_values(document, schema), *_alternative_string_values(*spec)]
    added = [
        format_change(path, value).replace("=", "+=", 1) for path, value in _map_and_list_additions(*spec, _UNSET_DEPTH)
    ]
    return [
        *(format_change(*each) for each in values),
        *added,
        *(format_change(path, None) for path in _optional_paths(*spec)),
    ]


def unpullable_image_changes(document: Document, schema: Document) -> Iterator[tuple[Path, str]]:
    """Yield the path of each image in the spec of an object, with an image that cannot be pulled."""
    return ((path, BROKEN_IMAGE) for path in _image_paths(*_desired_state(document, schema)))


def most_promising_field_change(document: Document, schema: Document) -> str:
    """Return a change that a program probably reacts to: of a number of replicas, an image or another field; or ""."""
    spec = _desired_state(document, schema)
    values = [
        each
        for each in (*alternative_values(document, schema), *_alternative_string_values(*spec))
        if value_at(document, each[0])
    ]
    values.sort(key=lambda each: (each[0][-1] != "replicas", not is_image_field(each[0][-1]), len(each[0])))
    return format_change(*values[0]) if values else ""


def format_change(path: Sequence[str], value: Any) -> str:
    """Return the change that sets a field."""
    return f"{'.'.join(path)}={json.dumps(value, separators=(',', ':'))}"


def parse_change(change: str) -> tuple[list[str], Any, bool]:
    """Return the path and the value of a change, and whether the value is added. Raises ValueError."""
    text, _, value = change.partition("=")
    return text.removesuffix("+").split("."), json.loads(value), text.endswith("+")


def apply_change(document: Document, change: str) -> Document:
    """Return an object after a change."""
    path, value, is_added = parse_change(change)
    result: Document = _with_field_changed(
        document, path, _merge_values(value_at(document, path), value) if is_added else value
    )
    return result


def patch_between(before: Any, after: Any) -> Any:
    """Return the JSON merge patch that turns one value into another."""
    if not (isinstance(before, dict) and isinstance(after, dict)):
        return after
    names = (name for name in before | after if before.get(name) != after.get(name))
    return {name: patch_between(before.get(name), after.get(name)) for name in names}


def object_schema(document: Document, definitions: Sequence[Document]) -> Document:
    """Return the schema of an object; an empty one if it is no custom resource."""
    group, _, version = document["apiVersion"].partition("/")
    for each in definitions:
        if (each["spec"]["group"], each["spec"]["names"]["kind"]) == (group, document["kind"]):
            return version_schema(each, version)
    return {}


def alternative_values(document: Document, schema: Document) -> Iterator[tuple[Path, Any]]:
    """Yield a path in the spec of an object and another valid value, for each number, boolean and enumeration.

    These include optional fields that are not set, but not those of pods. Other strings are left out: the schema does
    not say what they mean.
    """
    yield from _value_changes(*_desired_state(document, schema), is_pod=False)


def version_schema(definition: Document, version: str) -> Document:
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
            path, value = path[:depth], _with_field_changed(whole, path[depth:], value)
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


def _with_field_changed(whole: Any, path: Sequence[str], value: Any) -> Any:
    """Return a copy of a value in which one field is changed, or removed if its value is None."""
    if not path:
        return value
    name, *rest = path
    if isinstance(whole, list):
        return [
            _with_field_changed(each, rest, value) if str(number) == name else each for number, each in enumerate(whole)
        ]
    others = {key: each for key, each in (whole or {}).items() if key != name}
    part = _with_field_changed((whole or {}).get(name), rest, value)
    return others if part is None else others | {name: part}


def _merge_values(whole: Any, added: Any) -> Any:
    if isinstance(whole, dict) and isinstance(added, dict):
        return whole | {name: _merge_values(whole.get(name), part) for name, part in added.items()}
    return whole + added if isinstance(whole, list) and isinstance(added, list) else added


def _desired_state(document: Document, schema: Document) -> tuple[Any, Document, Path]:
    """Return the spec of an object with its schema and its path. Kinds without a spec have their fields at the top."""
    properties = schema.get("properties") or {}
    if "spec" in document or "spec" in properties:
        return document.get("spec"), _property_schema(schema, "spec"), ("spec",)
    value, own = ({name: one[name] for name in one if name not in _NOT_DESIRED} for one in (document, properties))
    return value, schema | {"properties": own}, ()


def _image_paths(value: Any, schema: Document, path: Path) -> Iterator[Path]:
    if isinstance(value, str) and is_image_field(path[-1]):
        yield path
    for part in _child_fields(value, schema, path):
        yield from _image_paths(*part)


def _child_fields(value: Any, schema: Document, path: Path) -> Iterator[tuple[Any, Document, Path]]:
    """Yield the fields of an object, or the first item of a list, each with its schema and its path."""
    if isinstance(value, dict):
        names = filter(_SEPARATORS.isdisjoint, value)
        yield from ((value[name], _property_schema(schema, name), (*path, name)) for name in names)
    elif isinstance(value, list) and value:
        yield value[0], schema.get("items") or {}, (*path, "0")


def _alternative_string_values(value: Any, schema: Document, path: Path) -> Iterator[tuple[Path, str]]:
    # Another name makes another item, or refers to an object that does not exist.
    if (
        isinstance(value, str)
        and path[-1] not in _REFERENCES
        and (other := alternative_string(path[-1], value, schema))
    ):
        yield path, other
    for part in _child_fields(value, schema, path):
        yield from _alternative_string_values(*part)


def _map_and_list_additions(value: Any, schema: Document, path: Path, depth: int) -> Iterator[tuple[Path, Any]]:
    if path and (added := safe_map_or_list_additions(path[-1], schema)) is not None:
        yield path, added
    elif value is not None or (depth >= 0 and not schema.get("required")):
        for part in _child_fields(value, schema, path):
            yield from _map_and_list_additions(*part, depth)
        for name, unset in (schema.get("properties") or {}).items():
            if name not in (value or ()):
                yield from _map_and_list_additions(None, unset, (*path, name), depth - 1)


def _optional_paths(value: Any, schema: Document, path: Path) -> Iterator[Path]:
    optional = set(schema.get("properties") or ()) - set(schema.get("required") or ())
    if isinstance(value, dict) and "containers" in value:
        return  # Programs pass the spec of a pod on as it is.
    for part in _child_fields(value, schema, path):
        if part[2][-1] in optional:
            yield part[2]
        yield from _optional_paths(*part)


def _value_changes(value: Any, schema: Document, path: Path, *, is_pod: bool) -> Iterator[tuple[Path, Any]]:
    if isinstance(value, dict):
        is_pod = is_pod or "containers" in value
        for name, part in value.items():
            if _SEPARATORS.isdisjoint(name):
                yield from _value_changes(part, _property_schema(schema, name), (*path, name), is_pod=is_pod)
        for name, part in {} if is_pod else (schema.get("properties") or {}).items():
            if name not in value and (other := _value_for_unset_field(part)) is not None:
                yield (*path, name), other
    elif isinstance(value, list):
        for number, part in enumerate(value):
            yield from _value_changes(part, schema.get("items") or {}, (*path, str(number)), is_pod=is_pod)
    elif (other := _alternative_value(value, schema)) is not None:
        yield path, other


def _alternative_value(value: Any, schema: Document) -> Any:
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


def _value_for_unset_field(schema: Document) -> Any:
    """Return a valid value for a field that is not set. It is not the default."""
    if schema.get("type") == "boolean" or schema.get("enum"):
        return _alternative_value(schema.get("default", False), schema)
    return _alternative_value(schema["default"], schema) if "default" in schema else None


def _property_schema(schema: Document, name: str) -> Document:
    others = schema.get("additionalProperties")
    return (schema.get("properties") or {}).get(name) or (others if isinstance(others, dict) else {})
